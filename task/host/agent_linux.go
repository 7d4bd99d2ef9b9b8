package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// Config describes the daemon.
type Config struct {
	DataDir string
	Socket  string
	Version string
	// Allowed is the value of the daemon's flag --maintenance: all, upgrade, reboot or none.
	Allowed string
	// DataFormat returns the format of a data directory.
	DataFormat func(dataDir string) (int, error)
}

// Agent answers the leader's requests in the daemon.
type Agent struct {
	cfg Config
	dir workDir
	run runner

	// files is held while a release is staged, and while the installer is started.
	files sync.Mutex

	mu sync.Mutex
	// rebootedFor is the ID of the run for which systemd has accepted a reboot.
	rebootedFor string
}

// NewAgent returns the agent of the daemon that runs in this process.
func NewAgent(cfg Config) *Agent {
	return &Agent{cfg: cfg, dir: workDirOf(cfg.DataDir), run: runProgram}
}

// Answer carries out a request, and returns the host's status.
func (a *Agent) Answer(ctx context.Context, request api.HostRequest) (api.HostStatus, error) {
	status, err := a.status(ctx, request.Inspect || request.Install != "")
	if err != nil {
		return status, err
	}
	if request.CheckReboot {
		status.RebootRequired, status.RebootUnknown = a.run.rebootRequired(ctx, os.DirFS("/"))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	current, err := load[job](a.dir.job())
	if err != nil {
		return status, fmt.Errorf("read %s: %w", a.dir.job(), err)
	}
	// The restart ends the session, which must not interrupt the commands that cause it.
	ctx = context.WithoutCancel(ctx)
	switch {
	case request.RunID == "":
	case request.RunID == current.RunID && current.Finished:
		status.Installed, status.Failure = current.Failure == "", current.Failure
	case request.RunID == current.RunID:
		if request.Confirm && isVersion(a.cfg.Version, current.File.Version) {
			return status, save(a.dir.confirmed(), current.RunID)
		}
	case request.Install != "":
		err = a.startInstaller(ctx, request, status)
	case request.Reboot == status.Boot && a.rebootedFor != request.RunID:
		err = a.reboot(ctx, request, status)
	}
	if err != nil {
		status.Failure = err.Error()
	}
	return status, nil
}

func (a *Agent) status(ctx context.Context, inspect bool) (status api.HostStatus, err error) {
	status = api.HostStatus{Version: a.cfg.Version, OptOut: map[api.MaintenanceKind]string{}}
	for _, kind := range []api.MaintenanceKind{api.MaintenanceUpgrade, api.MaintenanceReboot} {
		if a.cfg.Allowed != "all" && a.cfg.Allowed != string(kind) {
			status.OptOut[kind] = "the node has opted out with SHOAL_MAINTENANCE=" + a.cfg.Allowed
		}
	}
	if status.Boot, err = bootID(); err != nil {
		return status, err
	}
	status.RebootRequired = hasRebootMarker(os.DirFS("/"))
	err = checkUnit(ctx, a.run)
	if errors.Is(err, errNoUnit) {
		status.Unsupported = err.Error()
		return status, nil
	}
	if err != nil {
		return status, err
	}
	if state, _ := a.run.property(ctx, daemonUnit, "UnitFileState"); state == "disabled" {
		status.OptOut[api.MaintenanceReboot] = daemonUnit + " is disabled, and would not start after a reboot"
	}
	if inspect {
		status.Installation, err = a.inspect(ctx)
	}
	if status.Installation.Kind == string(release.Deb) && a.run.isHeld(ctx) {
		status.OptOut[api.MaintenanceUpgrade] = `the node has opted out with "apt-mark hold shoal"`
	}
	return status, err
}

func (a *Agent) inspect(ctx context.Context) (api.Installation, error) {
	found := api.Installation{Arch: runtime.GOARCH, MaxDataFormat: release.DataFormat}
	binary, err := os.Executable()
	if err != nil {
		return found, err
	}
	kind, err := a.run.installedKind(ctx, binary)
	if err != nil {
		return found, err
	}
	found.Kind = string(kind)
	found.Staged = a.dir.stagedFile()
	found.DataFormat, err = a.cfg.DataFormat(a.cfg.DataDir)
	return found, err
}

// permit returns an error if this host must not be changed now. The node decides that, whatever the leader has checked.
func (a *Agent) permit(ctx context.Context, kind api.MaintenanceKind, status api.HostStatus) error {
	for _, reason := range []string{status.OptOut[kind], status.Unsupported} {
		if reason != "" {
			return errors.New(reason)
		}
	}
	return a.run.checkNoUpgrade(ctx)
}

func (a *Agent) reboot(ctx context.Context, request api.HostRequest, status api.HostStatus) error {
	if err := a.permit(ctx, api.MaintenanceReboot, status); err != nil {
		return err
	}
	if err := a.run.systemctl(ctx, "reboot"); err != nil {
		// The shutdown may cut off the answer to the request that began it.
		if state, _ := a.run(ctx, "systemctl", "is-system-running"); state != "stopping" && state != "" {
			return err
		}
	}
	a.rebootedFor = request.RunID
	return nil
}

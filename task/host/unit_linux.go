package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// The installer's unit is enabled while it exists, so that an upgrade continues after a power cut.
const (
	installerUnitFile = "/etc/systemd/system/" + installerUnit
	installerUnitText = `[Unit]
Description=Upgrade of shoal; this unit removes itself

[Service]
ExecStart=%s system install-upgrade %s
Restart=on-abnormal
RestartSec=2
KillMode=mixed

[Install]
WantedBy=multi-user.target
`
)

// startInstaller starts the current binary as the installer, in a unit that outlives this daemon.
func (a *Agent) startInstaller(ctx context.Context, request api.HostRequest, status api.HostStatus) error {
	if !a.files.TryLock() {
		return errBusy
	}
	defer a.files.Unlock()
	if err := a.permit(ctx, api.MaintenanceUpgrade, status); err != nil {
		return err
	}
	if status.Installation.Staged.SHA256 != request.Install {
		return errors.New("the node no longer has the file of the release")
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	err = a.startJob(ctx, job{
		RunID:      request.RunID,
		File:       status.Installation.Staged,
		Kind:       release.Kind(status.Installation.Kind),
		OldVersion: a.cfg.Version,
		Binary:     binary,
		Socket:     a.cfg.Socket,
	})
	if err != nil {
		return errors.Join(fmt.Errorf("start the installer: %w", err), removeFiles(a.dir.job()), a.run.removeInstaller(ctx, binary))
	}
	return nil
}

func (a *Agent) startJob(ctx context.Context, j job) error {
	dataDir, err := filepath.Abs(a.cfg.DataDir)
	if err != nil {
		return err
	}
	if err := link(j.Binary, previousBinary(j.Binary)); err != nil {
		return err
	}
	text := fmt.Sprintf(installerUnitText, quoteForUnit(previousBinary(j.Binary)), quoteForUnit(dataDir))
	if err := atomicfile.Write(installerUnitFile, []byte(text), 0o644); err != nil {
		return err
	}
	if err := a.run.systemctl(ctx, "enable", installerUnit); err != nil {
		return err
	}
	if err := save(a.dir.job(), j); err != nil {
		return err
	}
	return a.run.systemctl(ctx, "start", installerUnit)
}

// checkNoUpgrade returns an error while the installer's unit runs.
func (run runner) checkNoUpgrade(ctx context.Context) error {
	state, err := run.property(ctx, installerUnit, "ActiveState")
	if err == nil && state != "inactive" && state != "failed" {
		return fmt.Errorf(`an earlier upgrade has not finished: see "journalctl -u %s"`, installerUnit)
	}
	return err
}

func (run runner) removeInstaller(ctx context.Context, binary string) error {
	return errors.Join(
		run.systemctl(ctx, "disable", "--no-reload", installerUnit),
		removeFiles(installerUnitFile, previousBinary(binary), nextBinary(binary)),
		run.systemctl(ctx, "daemon-reload"),
	)
}

// quoteForUnit quotes a word of a command line; see systemd.service(5).
func quoteForUnit(word string) string {
	return strings.NewReplacer("%", "%%", "$", "$$").Replace(strconv.Quote(word))
}

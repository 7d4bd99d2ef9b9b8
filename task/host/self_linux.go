package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

const (
	settingsFile   = "/etc/default/shoal"
	defaultDataDir = "/var/lib/shoal"
	// installTimeout is how long an installation waits for another one on the same host.
	installTimeout = 10 * time.Minute
)

// selfInstaller installs the running binary together with the other files of its release.
type selfInstaller struct {
	installer
	release.Installation
	kind       release.Kind
	self       string // the path of the running binary
	hasSystemd bool
	// keepsDaemon is set if the daemon must not be restarted.
	keepsDaemon bool
	out         io.Writer
}

// InstallSelf installs or upgrades shoal on this host, with the running binary as the new version. It is safe to run again.
func InstallSelf(ctx context.Context, request release.Installation, dataFormat func(dataDir string) (int, error), out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("installing the daemon requires root")
	}
	kind, err := request.Check()
	if err != nil {
		return err
	}
	unix.Umask(0o022)
	unlock, err := lockDir(ctx, filepath.Join(request.Prefix, "bin"))
	if err != nil {
		return err
	}
	defer unlock()
	dataDir := configuredDataDir(settingsFile)
	s := &selfInstaller{
		Installation: request,
		kind:         kind,
		self:         "/proc/self/exe",
		hasSystemd:   exists(systemdDir),
		keepsDaemon:  os.Getenv("SHOAL_NO_RESTART") != "",
		out:          out,
	}
	s.connect(runProgram, func() (int, error) { return dataFormat(dataDir) })
	// An interruption must not leave a binary in place that has not been tried.
	return s.install(context.WithoutCancel(ctx), dataDir)
}

func (s *selfInstaller) connect(run runner, dataFormat func() (int, error)) {
	s.installer = installer{
		run:     run,
		binary:  filepath.Join(s.Prefix, "bin", "shoal"),
		version: s.Version,
		// The host may not be a node, or its managers may be down, so the daemon only has to keep running.
		isWorking: func(context.Context) bool { return true },
		logHint:   run.daemonLog,
		dataFormat: func() (int, error) {
			format, err := dataFormat()
			if errors.Is(err, fs.ErrNotExist) {
				return 0, nil
			}
			return format, err
		},
	}
}

func (s *selfInstaller) install(ctx context.Context, dataDir string) error {
	// A damaged file is the daemon's to report, and must not prevent the installation of a fix.
	s.maxOldFormat, _ = s.dataFormat()
	if s.maxOldFormat > release.DataFormat {
		return fmt.Errorf("%s has data format %d, but shoal %s reads formats up to %d", dataDir, s.maxOldFormat, s.Version, release.DataFormat)
	}
	if s.hasSystemd {
		if err := s.run.checkNoUpgrade(ctx); err != nil {
			return err
		}
	}
	if !s.Start && s.isInstalled(ctx) {
		_, err := fmt.Fprintf(s.out, "shoal %s is already installed as %s.\n", s.Version, s.binary)
		return err
	}
	removeSpares := func() error { return removeFiles(previousBinary(s.binary), nextBinary(s.binary)) }
	if err := removeSpares(); err != nil {
		return err
	}
	if err := errors.Join(s.replace(ctx), removeSpares()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(s.out, "Installed shoal %s as %s.\n", s.Version, s.binary)
	return err
}

// isInstalled reports whether an installation of this build has finished. One that was interrupted has left the previous binary.
func (s *selfInstaller) isInstalled(ctx context.Context) bool {
	if !hasSameContent(s.self, s.binary) || exists(previousBinary(s.binary)) {
		return false
	}
	return s.kind == release.Archive || s.run.hasPackage(ctx, s.kind, s.Version)
}

func (s *selfInstaller) replace(ctx context.Context) error {
	isNew := !exists(s.binary)
	if !isNew && !hasSameContent(s.self, s.binary) && s.shouldRun(ctx) {
		if err := s.trySelf(ctx); err != nil {
			return err
		}
	}
	err := s.applyUnit(ctx, func() (err error) {
		var output string
		if s.kind == release.Archive {
			output, err = s.installTree(ctx, isNew)
		} else {
			output, err = s.installPackage(ctx, s.kind, s.Source)
		}
		if output != "" {
			fmt.Fprintln(s.out, output)
		}
		return err
	})
	if err != nil || !s.shouldRun(ctx) {
		return err
	}
	// The daemon may still run an older binary, and rpm succeeds even if the package's script could not start the daemon.
	if pid := s.run.daemonPID(ctx); pid != "" && hasSameContent(s.self, "/proc/"+pid+"/exe") {
		return nil
	}
	return s.tryNewDaemon(ctx)
}

// shouldRun reports whether the host has the daemon's unit, and the installation may start or restart it.
func (s *selfInstaller) shouldRun(ctx context.Context) bool {
	if !s.hasSystemd || s.keepsDaemon || s.run.systemctl(ctx, "cat", daemonUnit) != nil {
		return false
	}
	return s.Start || s.run.systemctl(ctx, "is-enabled", daemonUnit) == nil || s.run.systemctl(ctx, "is-active", daemonUnit) == nil
}

// trySelf restarts the daemon with the running binary, and keeps the old binary for a rollback.
func (s *selfInstaller) trySelf(ctx context.Context) error {
	reported, _ := s.run(ctx, s.binary, "--version") // A binary that does not run counts as the oldest.
	number := reported[strings.LastIndexByte(reported, ' ')+1:]
	s.oldVersion = cmp.Or(release.Name(number), "unknown")
	s.maxOldFormat = max(s.maxOldFormat, release.KnownDataFormat(number))
	if err := s.run.systemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	if err := copyFile(s.self, nextBinary(s.binary), 0o755); err != nil {
		return err
	}
	if err := link(s.binary, previousBinary(s.binary)); err != nil {
		return err
	}
	return s.tryNextBinary(ctx)
}

// configuredDataDir returns the data directory that the daemon's unit reads from its settings.
func configuredDataDir(settingsFile string) string {
	settings, _ := os.ReadFile(settingsFile) // The file is optional.
	dir := ""
	for line := range strings.Lines(string(settings)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), "SHOAL_DATA_DIR="); ok {
			dir = strings.Trim(value, `"'`)
		}
	}
	return cmp.Or(dir, defaultDataDir)
}

// lockDir waits until no other installation uses a directory. The installation of an interrupted "shoal node add" may
// still be running.
func lockDir(ctx context.Context, path string) (unlock func(), err error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = dir.Close() } // Nothing was written.
	for deadline := time.Now().Add(installTimeout); ; {
		err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return unlock, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) || !notify.Sleep(ctx, pollInterval) {
			unlock()
			return nil, fmt.Errorf("wait for another installation into %s: %w", path, err)
		}
	}
}

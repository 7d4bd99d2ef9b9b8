package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

const (
	// rejoinTimeout is how long the new daemon may take until the leader confirms it.
	rejoinTimeout = 2 * time.Minute
	// trialTime is how long the new daemon must keep running after that.
	trialTime    = 5 * time.Second
	pollInterval = 500 * time.Millisecond
)

// installer replaces the daemon of a host, for the cluster's upgrade (Install) and for "shoal system install"
// (InstallSelf). It tries the new binary before it tells the package manager, because the old package is not available
// to go back.
type installer struct {
	run                 runner
	binary              string // the path of the daemon's binary
	version, oldVersion string
	// isWorking reports whether the new daemon has done its part of the trial.
	isWorking  func(context.Context) bool
	dataFormat func() (int, error)
	// maxOldFormat is the highest data format that the old binary is known to read.
	maxOldFormat int
	// logHint returns what an error says about the daemon's log.
	logHint func(context.Context) string
}

// tryNextBinary puts the file at nextBinary in place, and restarts the daemon. After a failure, it goes back to the file
// at previousBinary.
func (i *installer) tryNextBinary(ctx context.Context) error {
	if err := i.switchBinary(); err != nil {
		return i.rollBack(ctx, err)
	}
	if err := i.tryNewDaemon(ctx); err != nil {
		return i.rollBack(ctx, err)
	}
	return nil
}

func (i *installer) switchBinary() error {
	if err := os.Rename(nextBinary(i.binary), i.binary); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(i.binary))
}

// tryNewDaemon restarts the daemon, and waits until it works and has kept running.
func (i *installer) tryNewDaemon(ctx context.Context) error {
	err := errors.New("the new daemon did not start")
	if i.run.systemctl(ctx, "restart", daemonUnit) == nil {
		err = i.watchDaemon(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w (%s)", err, i.logHint(ctx))
	}
	return nil
}

func (i *installer) watchDaemon(ctx context.Context) error {
	started := time.Now()
	var firstPID string
	var upSince time.Time
	for {
		pid, err := i.run.property(ctx, daemonUnit, "MainPID")
		if err != nil {
			return err
		}
		if firstPID == "" {
			firstPID = pid
		}
		switch {
		case pid == "0" || pid != firstPID:
			return errors.New("the new daemon exited")
		case !upSince.IsZero():
			if time.Since(upSince) >= trialTime {
				return nil
			}
		case i.isWorking(ctx):
			upSince = time.Now()
		case time.Since(started) >= rejoinTimeout:
			return fmt.Errorf("the new daemon did not rejoin the swarm within %s", rejoinTimeout)
		}
		if !notify.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// installPackage gives a package to the package manager, and returns that program's output.
func (i *installer) installPackage(ctx context.Context, kind release.Kind, path string) (string, error) {
	output, err := i.run.installPackage(ctx, kind, path)
	switch {
	case err == nil:
		return output, nil
	case isVersion(i.run.packageVersion(ctx, kind), i.version):
		return output, fmt.Errorf("the binary has version %s, but its package is not fully installed; install it by hand: %w", i.version, err)
	}
	return output, i.rollBack(ctx, err)
}

// applyUnit calls a function that may replace the daemon's unit. If it does, and leaves the daemon running, applyUnit
// restarts the daemon.
func (i *installer) applyUnit(ctx context.Context, install func() error) error {
	unitBefore, _ := i.run(ctx, "systemctl", "cat", daemonUnit) // Without a unit, the text is empty.
	pidBefore := i.run.daemonPID(ctx)
	if err := install(); err != nil {
		return err
	}
	unit, _ := i.run(ctx, "systemctl", "cat", daemonUnit)
	if unit == unitBefore || pidBefore == "" || i.run.daemonPID(ctx) != pidBefore {
		return nil
	}
	return i.run.systemctl(ctx, "restart", daemonUnit)
}

// rollBack returns to the old binary, if there is one and it can read the data. It returns the cause together with the
// outcome.
func (i *installer) rollBack(ctx context.Context, cause error) error {
	previous := previousBinary(i.binary)
	if ctx.Err() != nil || !exists(previous) || isSameFile(i.binary, previous) {
		return cause
	}
	// The daemon stops first, so that it cannot convert the data after the check.
	err := i.run.systemctl(ctx, "stop", daemonUnit)
	if err == nil {
		err = i.restoreBinary()
	}
	if err := errors.Join(err, i.run.systemctl(ctx, "start", daemonUnit)); err != nil {
		return fmt.Errorf("%w; the node could not return to version %s: %w", cause, i.oldVersion, err)
	}
	return fmt.Errorf("%w; the node has returned to version %s", cause, i.oldVersion)
}

func (i *installer) restoreBinary() error {
	format, err := i.dataFormat()
	if err != nil {
		return err
	}
	if format > i.maxOldFormat {
		return fmt.Errorf("its data now has format %d, and that version is known to read only formats up to %d", format, i.maxOldFormat)
	}
	if err := link(previousBinary(i.binary), nextBinary(i.binary)); err != nil {
		return err
	}
	return i.switchBinary()
}

package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"shoal/cluster/lib/atomicfile"
	"shoal/cluster/lib/notify"
	"shoal/cluster/lib/release"
)

const (
	// rejoinTimeout is how long the new daemon may take until the leader confirms it.
	rejoinTimeout = 2 * time.Minute
	// trialTime is how long the new daemon must keep running after that.
	trialTime    = 5 * time.Second
	pollInterval = 500 * time.Millisecond
)

// installer replaces the daemon. It runs the old binary, which is known to work on this host.
type installer struct {
	job
	dir        workDir
	run        runner
	dataFormat func() (int, error)
	// isLocked reports whether the daemon waits for its unlock key.
	isLocked func(context.Context) bool
}

// Install carries out the upgrade that a daemon has prepared in its data directory, and records the result there. If it
// is interrupted, it can run again.
func Install(
	ctx context.Context, dataDir string,
	dataFormat func(dataDir string) (int, error), isLocked func(ctx context.Context, socket string) bool,
) error {
	dir := workDirOf(dataDir)
	j, err := load[job](dir.job())
	if err != nil {
		return err
	}
	if j.RunID == "" {
		return fmt.Errorf("%s has no upgrade to install", dataDir)
	}
	i := &installer{
		job:        j,
		dir:        dir,
		run:        runProgram,
		dataFormat: func() (int, error) { return dataFormat(dataDir) },
		isLocked:   func(ctx context.Context) bool { return isLocked(ctx, j.Socket) },
	}
	if err := i.finish(ctx); err != nil {
		return err
	}
	return i.run.removeInstaller(ctx, j.Binary)
}

func (i *installer) finish(ctx context.Context) error {
	if !i.Finished {
		err := i.upgrade(ctx)
		if ctx.Err() != nil {
			return ctx.Err() // The host is shutting down, and the unit starts again at boot.
		}
		if err != nil {
			i.Failure = err.Error()
		}
		i.Finished = true
	}
	if save(i.dir.job(), i.job) == nil {
		return i.dir.discardStaged()
	}
	// On a full disk, the result fits only after the release is gone.
	return errors.Join(i.dir.discardStaged(), save(i.dir.job(), i.job))
}

// upgrade tries the new binary before it tells the package manager, because the old package is not available to go back.
func (i *installer) upgrade(ctx context.Context) error {
	if !i.Accepted {
		if err := i.unpack(ctx); err != nil {
			return i.rollBack(ctx, err)
		}
		if err := i.tryNewDaemon(ctx); err != nil {
			return i.rollBack(ctx, fmt.Errorf(`%w (see "journalctl -u shoal" on the node)`, err))
		}
		i.Accepted = true
		if err := save(i.dir.job(), i.job); err != nil {
			return i.rollBack(ctx, err)
		}
	}
	if i.Kind == release.Archive {
		return nil
	}
	unitBefore, _ := i.run(ctx, "systemctl", "cat", daemonUnit)
	if err := i.run.installPackage(ctx, i.Kind, i.dir.packed()); err != nil {
		if isVersion(i.run.packageVersion(ctx, i.Kind), i.File.Version) {
			return fmt.Errorf("version %s runs, but its package is not fully installed; install it by hand: %w", i.File.Version, err)
		}
		return i.rollBack(ctx, err)
	}
	if unit, _ := i.run(ctx, "systemctl", "cat", daemonUnit); unit != unitBefore {
		return i.run.systemctl(ctx, "restart", daemonUnit)
	}
	return nil
}

func (i *installer) unpack(ctx context.Context) error {
	checksum, err := release.Checksum(i.dir.packed())
	if err != nil {
		return err
	}
	if checksum != i.File.SHA256 {
		return fmt.Errorf("%s has become corrupt on the node's disk", i.dir.packed())
	}
	if err := extractBinary(ctx, i.Kind, i.dir.packed(), nextBinary(i.Binary)); err != nil {
		return err
	}
	return i.switchBinary()
}

func (i *installer) switchBinary() error {
	if err := os.Rename(nextBinary(i.Binary), i.Binary); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(i.Binary))
}

// tryNewDaemon restarts the daemon, and waits until it has rejoined the cluster and has kept running. A locked manager
// cannot rejoin without a user, so it only has to keep running.
func (i *installer) tryNewDaemon(ctx context.Context) error {
	if i.run.systemctl(ctx, "restart", daemonUnit) != nil {
		return errors.New("the new daemon did not start")
	}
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
		confirmed, _ := load[string](i.dir.confirmed()) // An unreadable file confirms nothing.
		switch {
		case pid == "0" || pid != firstPID:
			return errors.New("the new daemon exited")
		case !upSince.IsZero():
			if time.Since(upSince) >= trialTime {
				return nil
			}
		case confirmed == i.RunID || i.isLocked(ctx):
			upSince = time.Now()
		case time.Since(started) >= rejoinTimeout:
			return fmt.Errorf("the new daemon did not rejoin the swarm within %s", rejoinTimeout)
		}
		if !notify.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// rollBack returns to the old binary, if that can read the data. It returns the cause together with the outcome.
func (i *installer) rollBack(ctx context.Context, cause error) error {
	if ctx.Err() != nil || isSameFile(i.Binary, previousBinary(i.Binary)) {
		return cause
	}
	// The daemon stops first, so that it cannot convert the data after the check.
	err := i.run.systemctl(ctx, "stop", daemonUnit)
	if err == nil {
		err = i.restoreBinary()
	}
	if err := errors.Join(err, i.run.systemctl(ctx, "start", daemonUnit)); err != nil {
		return fmt.Errorf("%w; the node could not return to version %s: %w", cause, i.OldVersion, err)
	}
	return fmt.Errorf("%w; the node has returned to version %s", cause, i.OldVersion)
}

func (i *installer) restoreBinary() error {
	format, err := i.dataFormat()
	if err != nil {
		return err
	}
	if format > release.DataFormat {
		return fmt.Errorf("its data now has format %d, and that version reads only formats up to %d", format, release.DataFormat)
	}
	if err := link(previousBinary(i.Binary), nextBinary(i.Binary)); err != nil {
		return err
	}
	return i.switchBinary()
}

func isSameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

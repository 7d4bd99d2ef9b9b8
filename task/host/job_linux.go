package host

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// jobRunner carries out a node's part of the cluster's upgrade. It runs the old binary, which is known to work on this host.
type jobRunner struct {
	job
	dir       workDir
	installer installer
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
	r := newJobRunner(j, dir, runProgram, func() (int, error) { return dataFormat(dataDir) }, isLocked)
	if err := r.finish(ctx); err != nil {
		return err
	}
	return r.installer.run.removeInstaller(ctx, j.Binary)
}

func newJobRunner(
	j job, dir workDir, run runner, dataFormat func() (int, error), isLocked func(ctx context.Context, socket string) bool,
) *jobRunner {
	// A locked manager cannot rejoin without a user, so it only has to keep running.
	hasRejoined := func(ctx context.Context) bool {
		confirmed, _ := load[string](dir.confirmed()) // An unreadable file confirms nothing.
		return confirmed == j.RunID || isLocked(ctx, j.Socket)
	}
	return &jobRunner{job: j, dir: dir, installer: installer{
		run:          run,
		binary:       j.Binary,
		version:      j.File.Version,
		oldVersion:   j.OldVersion,
		isWorking:    hasRejoined,
		dataFormat:   dataFormat,
		maxOldFormat: release.DataFormat,
		logHint:      func(context.Context) string { return `see "journalctl -u shoal" on the node` },
	}}
}

func (r *jobRunner) finish(ctx context.Context) error {
	if !r.Finished {
		err := r.upgrade(ctx)
		if ctx.Err() != nil {
			return ctx.Err() // The host is shutting down, and the unit starts again at boot.
		}
		if err != nil {
			r.Failure = err.Error()
		}
		r.Finished = true
	}
	if save(r.dir.job(), r.job) == nil {
		return r.dir.discardStaged()
	}
	// On a full disk, the result fits only after the release is gone.
	return errors.Join(r.dir.discardStaged(), save(r.dir.job(), r.job))
}

func (r *jobRunner) upgrade(ctx context.Context) error {
	i := &r.installer
	if !r.Accepted {
		if err := r.unpack(ctx); err != nil {
			return i.rollBack(ctx, err)
		}
		if err := i.tryNextBinary(ctx); err != nil {
			return err
		}
		r.Accepted = true
		if err := save(r.dir.job(), r.job); err != nil {
			return i.rollBack(ctx, err)
		}
	}
	if r.Kind == release.Archive {
		return nil
	}
	return i.applyUnit(ctx, func() error {
		_, err := i.installPackage(ctx, r.Kind, r.dir.packed(r.File))
		return err
	})
}

func (r *jobRunner) unpack(ctx context.Context) error {
	if err := r.dir.store().Copy(io.Discard, releaseScope, blobOf(r.File)); err != nil {
		return fmt.Errorf("the file of the release is missing or corrupt on the node's disk: %w", err)
	}
	return extractBinary(ctx, r.Kind, r.dir.packed(r.File), nextBinary(r.Binary))
}

// CheckUpgrade returns an error if "shoal swarm upgrade" is starting this version in place of one that is too old to share
// a cluster with it. The old leader cannot know that. The daemon must exit before it changes any data, so that the
// installer takes this node back, and the upgrade stops.
func CheckUpgrade(dataDir string) error {
	j, _ := load[job](workDirOf(dataDir).job()) // An unreadable file must not keep the daemon from starting.
	if j.Finished || j.Accepted || j.File.Version != release.Number || !release.IsTooOld(j.OldVersion) {
		return nil
	}
	return fmt.Errorf("a rolling upgrade cannot go from shoal %s to %s: upgrade all nodes to %s first",
		j.OldVersion, release.Number, release.OldestPeer)
}

package volume

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/task"
)

const (
	// hostShutdownTime limits the last round if the engine has stopped, as it does before the daemon when the host shuts down.
	// systemd kills the daemon after 30 s.
	hostShutdownTime = 20 * time.Second
	// daemonStopTime limits the last round if the engine still runs. The daemon is then probably about to start again.
	daemonStopTime = 3 * time.Second
	// engineCheckTime is how long an engine may take to show that it still runs.
	engineCheckTime = time.Second
)

// UntilReplicated returns a context that outlasts ctx until the last writes to the continuously replicated volumes have been
// sent. Call release when the users of that context have returned.
func (a *Agent) UntilReplicated(ctx context.Context) (longer context.Context, release func()) {
	longer, end := context.WithCancel(context.WithoutCancel(ctx))
	sent := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(sent)
		a.sendLastWrites(longer)
		end()
	})
	return longer, func() {
		end()
		if !stop() {
			<-sent
		}
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), daemonStopTime)
		defer cancel()
		for _, volume := range slices.Concat(a.locks.ofTransfers(), a.replicas.volumes()) {
			a.closeReplica(closing, volume)
		}
	}
}

// sendLastWrites ends continuous replication with one more round for each volume replica.
func (a *Agent) sendLastWrites(ctx context.Context) {
	all := a.streams.stop()
	if len(all) == 0 {
		return
	}
	checking, cancel := context.WithTimeout(ctx, engineCheckTime)
	defer cancel()
	_, engineErr := a.Engine.RootDir(checking)
	timeout := daemonStopTime
	if engineErr != nil {
		timeout = hostShutdownTime
	}
	ctx, cancel = context.WithTimeout(ctx, timeout)
	defer cancel()
	var rounds sync.WaitGroup
	for key, s := range all {
		rounds.Go(func() {
			log := a.Log.With(zap.String("volumes", key.volumes), zap.String("to", key.to))
			if err := a.lastRound(ctx, s, engineErr != nil); err != nil {
				log.Warn("cannot replicate the last writes", zap.Error(err))
			} else {
				log.Info("replicated the last writes")
			}
		})
	}
	rounds.Wait()
}

// lastRound also contacts the replica of an idle volume. The replica's node then tells the leader that it is not behind.
func (a *Agent) lastRound(ctx context.Context, s *stream, isEngineDown bool) error {
	if err := s.running.take(ctx); err != nil {
		return err
	}
	defer s.running.release()
	defer a.streams.untrackAll(s)
	c := continuousJob{stream: s, agent: a, job: s.lastJob, progress: new(atomic.Uint64), isLast: true, isEngineDown: isEngineDown}
	for start := time.Now(); ; {
		if err := c.round(ctx); err != nil || s.isCommitted && !s.syncedAt.Before(start) {
			return err
		}
	}
}

// writers returns the containers that a round must pause. Without an engine, no container starts, but those of the last pause
// may still run.
func (c *continuousJob) writers(ctx context.Context) ([]task.VolumeUser, error) {
	if c.isEngineDown {
		return slices.DeleteFunc(slices.Clone(c.lastWriters), func(u task.VolumeUser) bool {
			_, err := freezerOf(u)
			return err != nil
		}), nil
	}
	return c.agent.writers(ctx, c.job.Volumes)
}

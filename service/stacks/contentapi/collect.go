package contentapi

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// uploadGrace is how long a blob stays after its last upload or use, although no secret refers to it. A deployment
	// stores its secrets within that time.
	uploadGrace = time.Hour
	// collectEvery is the interval between two rounds of the collector, and the timeout of a round.
	collectEvery = 10 * time.Minute
)

// runCollector makes all managers remove the blobs that no secret refers to. It runs on the leader, because only the
// leader knows that its state is current. Without blobs, it sets no timer.
func (r *Replica) runCollector(ctx context.Context) error {
	for {
		if r.cfg.Blobs.IsEmpty() {
			select {
			case <-r.stored:
			case <-ctx.Done():
			}
		}
		if !notify.Sleep(ctx, collectEvery) {
			return ctx.Err()
		}
		if err := r.collectEverywhere(ctx); err != nil && ctx.Err() == nil {
			r.log.Info("cannot check the project files of all managers", zap.Error(err))
		}
	}
}

func (r *Replica) collectEverywhere(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, collectEvery)
	defer cancel()
	v := r.cfg.State.View()
	for _, n := range r.otherManagers() {
		err = errors.Join(err, collectCall.Tell(ctx, r.cfg.Peers.Target(n), v.Index))
	}
	return errors.Join(err, r.collect(ctx, v))
}

// collect removes the blobs that a current state does not need. It also replaces the blobs that were found damaged.
func (r *Replica) collect(ctx context.Context, v *store.View) error {
	needed := referenced(v)
	err := r.cfg.Blobs.Collect(needed, time.Now().Add(-uploadGrace))
	for _, c := range needed {
		if r.lacks(c) > 0 {
			err = errors.Join(err, r.fetch(ctx, c))
		}
	}
	return err
}

package stay

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/lb/certstore"
)

const (
	// resumeAfter is how long a node waits for the managers after a reboot before it serves the tasks with
	// api.StayLabel. The wait ends before the worker restarts their containers, so that their networks exist by then.
	resumeAfter = 3 * time.Second
	// resumeAllAfter is how long a node waits before it asks the other nodes, in order to serve all other tasks. It is
	// longer, because managers with a quorum have replaced these tasks.
	resumeAllAfter = 10 * time.Second
	// askAgainMin and askAgainMax limit the pause between two rounds of questions.
	askAgainMin = time.Second
	askAgainMax = 10 * time.Second
)

// resume serves from the state that was saved before the reboot. The first state from the managers cancels ctx.
func (k *Keeper) resume(ctx context.Context, saved *api.NodeState, apply func(*api.NodeState)) {
	// If an earlier daemon has resumed already, applying less than that daemon would interrupt the tasks.
	hasResumed := k.cfg.Disk.hasResumed()
	if !hasResumed {
		if notify.Sleep(ctx, resumeAfter) && usesLabel(saved) {
			k.unlessManaged(func() {
				k.log.Warn("no manager is reachable; serving the tasks with shoal.stay from the saved cluster state")
				apply(Staying(saved))
			})
		}
		notify.Sleep(ctx, resumeAllAfter-resumeAfter)
	}
	others, held := newSurvey(saved, k.cfg.Ask), heldTasks(saved)
	var applied map[string]bool
	backoff := reconcile.Backoff{Min: askAgainMin, Max: askAgainMax}
	for ; ctx.Err() == nil; backoff.Wait(ctx) {
		others.round(ctx)
		mustWait := others.hasLeader || k.cfg.HasLeader() || others.wasRemoved() || k.cfg.WasRemoved()
		if ctx.Err() != nil || mustWait && !hasResumed {
			continue
		}
		hasResumed = true
		confirmed := others.confirmed()
		for id := range saved.Tasks {
			confirmed[id] = held[id] == ""
		}
		if applied == nil || !maps.Equal(applied, confirmed) {
			k.unlessManaged(func() {
				s := usable(saved, confirmed)
				apply(s)
				if applied == nil {
					k.startTasks(s, held)
				}
			})
			applied = confirmed
		}
		if len(others.open) == 0 {
			return
		}
	}
}

// unlessManaged uses the saved state, unless the managers have sent a state.
func (k *Keeper) unlessManaged(use func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.rebooted.Load() != nil {
		k.resumed.Store(true)
		use()
	}
}

func (k *Keeper) startTasks(s *api.NodeState, held map[string]string) {
	k.log.Warn("no quorum of managers is reachable; serving from the saved cluster state", zap.Int("tasks", len(s.Tasks)))
	for _, what := range k.Unserved() {
		k.log.Warn("not served until a manager answers", zap.String("reason", what))
	}
	if err := k.cfg.Disk.markResumed(); err != nil {
		k.log.Warn("a restart of the daemon would interrupt the tasks for some seconds", zap.Error(err))
	}
	k.cfg.StartTasks(s, held)
}

// Unserved says what a node that runs on its saved state cannot serve, and why.
func (k *Keeper) Unserved() (all []string) {
	saved := k.rebooted.Load()
	if saved == nil {
		return nil
	}
	for id, why := range heldTasks(saved) {
		a := saved.Tasks[id]
		all = append(all, "task "+api.SlotName(a.Revision.Spec.Name, a.Task)+" is not started: "+why)
	}
	for name := range certstore.Domains(saved, func(*api.Endpoint) bool { return true }) {
		if _, ok := k.Certificate(name); !ok {
			all = append(all, "HTTPS fails for "+name+": its private key "+notOnDisk)
		}
	}
	slices.Sort(all)
	return all
}

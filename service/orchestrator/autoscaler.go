package orchestrator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// AutoscalerConfig holds the dependencies of an Autoscaler.
type AutoscalerConfig struct {
	Store *store.Store
	// Usage returns the latest metrics of a task. ok is false if the task has no metrics.
	Usage func(taskID string) (usage api.TaskUsage, ok bool)
	// Asked holds the IDs of services that are scaled to zero and that clients are trying to connect to.
	Asked *notify.Set
	Log   *zap.Logger
}

// Autoscaler sets the number of replicas of services that have the label shoal.autoscale. The orchestrator
// then creates or removes tasks, as it does when a user scales a service.
type Autoscaler struct {
	cfg AutoscalerConfig
	log *zap.Logger

	tools toolUses

	mu   sync.Mutex
	last map[string]autoscale.Decision // the last decision for each service, keyed by service ID
}

// NewAutoscaler returns an Autoscaler. It does nothing until Run is called.
func NewAutoscaler(c AutoscalerConfig) *Autoscaler {
	return &Autoscaler{cfg: c, log: c.Log.Named("autoscale")}
}

// autoscaleInterval is the time between two autoscaling decisions. It is shorter than the 2 seconds at which
// nodes send metrics, so that new metrics are used promptly.
const autoscaleInterval = time.Second

// scaled holds the autoscaler's state for one service.
type scaled struct {
	version  uint64 // the service version that settings was parsed from
	settings *autoscale.Settings
	policy   autoscale.Policy
}

// Run autoscales services until ctx is canceled, which happens when this manager stops being the leader. Its
// only in-memory state is since when fewer replicas have been enough, or no replica has been running. A new
// leader therefore waits for the full cooldown again before it scales down. Scaling up depends only on the
// metrics and the current number of replicas.
func (a *Autoscaler) Run(ctx context.Context) error {
	feed := a.cfg.Store.Watch(api.KindService)
	defer feed.Close()
	defer a.remember(nil)
	services := map[string]*scaled{}
	var tick <-chan time.Time // nil while no service is autoscaled
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
			follow(services, feed, a.cfg.Store)
		case <-a.cfg.Asked.Ready:
			for _, id := range a.cfg.Asked.Take() {
				a.wake(ctx, id)
			}
		case <-tick:
			a.round(ctx, services, time.Now())
			tick = nil
		}
		switch {
		case len(services) == 0:
			tick = nil
		case tick == nil:
			tick = time.After(autoscaleInterval)
		}
	}
}

// follow updates the set of autoscaled services from the store's change feed.
func follow(services map[string]*scaled, feed *store.Feed, from *store.Store) {
	dirty, all := feed.Take()
	v := from.View()
	update := func(id string) {
		s, ok := v.Services.Get(id)
		if !ok || s.Spec.Labels[api.AutoscaleLabel] == "" {
			delete(services, id)
		} else if services[id] == nil {
			services[id] = &scaled{}
		}
	}
	for _, d := range dirty {
		update(d.ID)
	}
	if !all {
		return
	}
	for s := range v.Services.All() {
		update(s.ID)
	}
	maps.DeleteFunc(services, func(id string, _ *scaled) bool {
		_, ok := v.Services.Get(id)
		return !ok
	})
}

func (a *Autoscaler) round(ctx context.Context, services map[string]*scaled, now time.Time) {
	v := a.cfg.Store.View()
	decisions := map[string]autoscale.Decision{}
	why := sync.OnceValue(func() string { return scaleToZeroBlocker(v) })
	stacks := stackUses{}
	for _, id := range slices.Sorted(maps.Keys(services)) {
		s, ok := v.Services.Get(id)
		if !ok || s.Spec.Mode.Replicated == nil || s.Settings().Stopped {
			continue
		}
		m := services[id]
		if m.settings == nil || m.version != s.Version {
			settings, err := autoscale.Parse(s.Spec.Labels)
			if err != nil || settings == nil {
				continue // The labels were validated when the service was stored.
			}
			m.settings, m.version = settings, s.Version
		}
		in := a.input(v, s, now)
		a.tools.limitIdle(id, in.Tasks, now)
		if s.Wake() != nil {
			in.Sleepless = why()
		}
		in.Most, in.Quota = stacks.room(v, s)
		d := m.policy.Decide(m.settings, in)
		decisions[id] = d
		if d.Replicas != in.Replicas {
			a.scale(ctx, s, api.ScaleStep{At: now.UTC(), From: in.Replicas, To: d.Replicas, Why: d.Why})
		}
	}
	a.tools.prune(services)
	a.remember(decisions)
}

// wake starts the first replica of a service that is scaled to zero. Nodes repeat their request while a
// client is waiting, so a failure here is retried.
func (a *Autoscaler) wake(ctx context.Context, id string) {
	s, ok := a.cfg.Store.View().Services.Get(id)
	if !ok || s.Wake() == nil || api.Replicas(s.Spec.Mode) > 0 {
		return
	}
	a.scale(ctx, s, api.ScaleStep{At: time.Now().UTC(), To: 1, Why: "a client is connecting"})
}

// scaleToZeroBlocker returns the reason why no service may scale to zero in this cluster, or "" if services may. It
// considers only ready nodes, because nodes that have just joined have not reported their features yet.
func scaleToZeroBlocker(v *store.View) string {
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !slices.Contains(n.Features, api.FeatureWake) {
			return "node " + n.Description.Hostname + " cannot hold connections while a service is scaled to zero, because its kernel is too old"
		}
	}
	return ""
}

// input collects the metrics of a service's tasks for an autoscaling decision.
func (a *Autoscaler) input(v *store.View, s *api.Service, now time.Time) autoscale.Input {
	in := autoscale.Input{Now: now, Replicas: api.Replicas(s.Spec.Mode)}
	if s.Scaled != nil {
		in.Scaled = s.Scaled.At
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		switch {
		case !scheduler.Wanted(t) || t.OneOff != nil:
		case t.NodeID == "":
			if t.Status.Err != "" && !inBackoff(t) {
				in.Unplaced++
			}
		case t.Status.State == swarm.TaskStateRunning:
			// The last update of a running task is usually its start, so UpdatedAt serves as the start time.
			l := t.Listening
			task := autoscale.Task{Since: t.UpdatedAt, Silent: l != nil && len(l.Closed) > 0 && len(l.Open) == 0}
			if r, ok := v.Revisions.Get(t.Revision); ok {
				task.Resources = r.Spec.TaskTemplate.Resources
			}
			if usage, ok := a.cfg.Usage(t.ID); ok {
				task.Usage = usage
			}
			in.Tasks = append(in.Tasks, task)
		case t.RestartCount == 0 && !api.Terminal(t.Status.State):
			in.Starting++
		}
	}
	return in
}

// errServiceChanged means that an autoscaling decision is outdated.
var errServiceChanged = errors.New("the service or its stack has changed")

// scale stores a new replica count, unless the service has changed since the decision was made. This makes a
// late write by a former leader harmless, and also a write that races with a user's change. Scaling is not a
// service update: the revision, the previous spec and the update status stay unchanged.
func (a *Autoscaler) scale(ctx context.Context, s *api.Service, step api.ScaleStep) {
	err := a.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		present, ok := tx.Services.Get(s.ID)
		if !ok || present.Version != s.Version {
			return errServiceChanged
		}
		n := api.Clone(present)
		n.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(step.To))}
		n.Scaled = &step
		if err := tx.Put(n); err != nil {
			return err
		}
		if WithinQuota(tx, present, n) != nil {
			return errServiceChanged // Another service has used up the stack's quota. The next decision takes that into account.
		}
		return nil
	})
	fields := []zap.Field{zap.String("service", s.Spec.Name), zap.Int("from", step.From), zap.Int("to", step.To), zap.String("reason", step.Why)}
	switch {
	case err == nil:
		a.log.Info("scaled", fields...)
	case ctx.Err() == nil && !errors.Is(err, errServiceChanged):
		a.log.Warn("cannot scale a service; retrying", append(fields, zap.Error(err))...)
	}
}

func (a *Autoscaler) remember(decisions map[string]autoscale.Decision) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = decisions
}

// Autoscaling returns the autoscaler's latest observations and decision for a service. ok is false if the
// autoscaler has not evaluated the service since this manager became the leader.
func (a *Autoscaler) Autoscaling(serviceID string) (state api.Autoscaling, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d, ok := a.last[serviceID]
	return api.Autoscaling{Min: d.Range.Min, Max: d.Range.Max, Wants: d.Replicas, Why: d.Why, Sees: d.Sees}, ok
}

package service

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/service/autoscale"
	"shoal/service/scheduler"
)

// AutoscalerConfig is what an Autoscaler needs.
type AutoscalerConfig struct {
	Store *store.Store
	// Usage returns the latest figures of a task; ok is false if there are none.
	Usage func(taskID string) (usage api.TaskUsage, ok bool)
	// Asked has the services without replicas that clients connect to, by ID.
	Asked *notify.Set
	Log   *zap.Logger
}

// Autoscaler sets the number of replicas of services that have the label shoal.autoscale.
// The orchestrator does the rest, as after a change by a user.
type Autoscaler struct {
	cfg AutoscalerConfig
	log *zap.Logger

	mu   sync.Mutex
	last map[string]autoscale.Decision // by service ID
}

// NewAutoscaler returns an Autoscaler; Run does the work.
func NewAutoscaler(c AutoscalerConfig) *Autoscaler {
	return &Autoscaler{cfg: c, log: c.Log.Named("autoscale")}
}

// autoscaleInterval is the time between two decisions. It is short so that new figures, which
// nodes send every 2 s, wait for none.
const autoscaleInterval = time.Second

// scaled is a service that the autoscaler follows.
type scaled struct {
	version  uint64 // of the service that settings were read from
	settings *autoscale.Settings
	policy   autoscale.Policy
}

// Run works until ctx ends, which is when this manager stops leading. All that it remembers
// is since when fewer replicas have been enough, or none has run: a new leader waits the whole
// time again before it removes any. What it adds follows from the figures and the present number alone.
func (a *Autoscaler) Run(ctx context.Context) error {
	feed := a.cfg.Store.Watch(api.KindService)
	defer feed.Close()
	defer a.remember(nil)
	services := map[string]*scaled{}
	var tick <-chan time.Time // nil while there is nothing to scale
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

// follow updates the set of services that are scaled.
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
	why := sync.OnceValue(func() string { return sleepless(v) })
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
				continue // validated when the service was stored
			}
			m.settings, m.version = settings, s.Version
		}
		in := a.input(v, s, now)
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
	a.remember(decisions)
}

// wake starts the first replica of a service that sleeps. Nodes ask again while a client
// waits, so that nothing is lost if this fails.
func (a *Autoscaler) wake(ctx context.Context, id string) {
	s, ok := a.cfg.Store.View().Services.Get(id)
	if !ok || s.Wake() == nil || api.Replicas(s.Spec.Mode) > 0 {
		return
	}
	a.scale(ctx, s, api.ScaleStep{At: time.Now().UTC(), To: 1, Why: "a client connects"})
}

// sleepless returns why no service may be left without replicas; "" if they may. Nodes that
// have just joined have not reported yet what they can do.
func sleepless(v *store.View) string {
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !slices.Contains(n.Features, api.FeatureWake) {
			return "node " + n.Description.Hostname + " cannot hold connections meanwhile, as its kernel or its version of shoal is too old"
		}
	}
	return ""
}

// input gathers the figures of a service's tasks.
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
			// The last change of a running task is usually its start.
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

// errServiceChanged means that a decision is outdated.
var errServiceChanged = errors.New("the service or its stack has changed")

// scale writes a number of replicas, unless the service has changed since the decision: a
// former leader's step then does no harm, and nor does one that overlaps with a user's. It is
// no update: revision, previous spec and update status stay.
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
			return errServiceChanged // another one took the room: the next decision sees that
		}
		return nil
	})
	fields := []zap.Field{zap.String("service", s.Spec.Name), zap.Int("from", step.From), zap.Int("to", step.To), zap.String("reason", step.Why)}
	switch {
	case err == nil:
		a.log.Info("scaled", fields...)
	case ctx.Err() == nil && !errors.Is(err, errServiceChanged):
		a.log.Warn("cannot scale; retrying", append(fields, zap.Error(err))...)
	}
}

func (a *Autoscaler) remember(decisions map[string]autoscale.Decision) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = decisions
}

// Autoscaling returns what the autoscaler last saw of a service and decided; ok is false if it
// has not looked at it since this manager became the leader.
func (a *Autoscaler) Autoscaling(serviceID string) (state api.Autoscaling, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d, ok := a.last[serviceID]
	return api.Autoscaling{Min: d.Range.Min, Max: d.Range.Max, Wants: d.Replicas, Why: d.Why, Sees: d.Sees}, ok
}

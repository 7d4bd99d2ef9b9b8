package executor

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// replacedServices returns the present specs of the services to which the plan gives new tasks, by name.
func replacedServices(p *planner.Plan) map[string]*swarm.ServiceSpec {
	isReplaced := map[string]bool{}
	for _, c := range p.Changes {
		if c.Kind == string(api.KindService) && c.Action == planner.Replace {
			isReplaced[c.Name] = true
		}
	}
	replaced := map[string]*swarm.ServiceSpec{}
	for _, op := range p.Operations {
		if op.Service != nil && op.ID != "" && isReplaced[op.Name] {
			replaced[op.Name] = &op.Had.Spec
		}
	}
	return replaced
}

// announceUpdates tells the orchestrator which services it may stop before their dependencies.
func (w *waiter) announceUpdates(ctx context.Context) {
	announce := w.cluster.Leader.AnnounceUpdate
	if announce == nil {
		return
	}
	for _, name := range w.EarlyStops(w.replaced) {
		if op := w.operations[name]; w.pullAhead(ctx, op) {
			w.withdrawals[name] = announce(op.ID, new(op.Service.Spec))
		}
	}
}

// pullAhead pulls the new image of a service, so that the service is not down during the pull. It reports whether the
// service's node has the image.
func (w *waiter) pullAhead(ctx context.Context, op planner.Operation) bool {
	image := planner.ImageOf(&op.Service.Spec)
	if image == planner.ImageOf(&op.Had.Spec) {
		return true
	}
	ctx, cancel := w.withTimeout(ctx)
	defer cancel()
	pulled, err := w.pull(ctx, op.ID, image)
	return err == nil && pulled.IsPulled
}

// withdrawUpdates ends the announcements of the selected services. A service that was stopped early then runs again.
func (w *waiter) withdrawUpdates(isSelected func(name string) bool) {
	for name, withdraw := range w.withdrawals {
		if isSelected(name) {
			withdraw()
			delete(w.withdrawals, name)
		}
	}
}

package executor

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// A new leader continues a deployment by planning it again, which leaves only the remaining steps. Two things tell it what
// the plan cannot: each rollout has the ID of the release that requested it, and a checkpoint has the rest.

// recordStart stores what a later run and a revert need to know about the first plan.
func (d *execution) recordStart(ctx context.Context, plan *planner.Plan) error {
	if d.start.Recorded {
		d.isResumed = true
		return nil
	}
	if d.stack.Origin != (api.Origin{}) {
		// A caller who may only create services leaves the origin as it is.
		if err := d.cluster.SetOrigin(ctx, d.stack.Name, d.stack.Origin); err != nil && !errdefs.IsPermissionDenied(err) {
			return err
		}
	}
	d.start.Recorded = true
	for _, op := range plan.Operations {
		if op.Verb.Changes() {
			d.start.Changing = append(d.start.Changing, decide.ObjectKey(op.Kind, op.Name))
		}
	}
	d.start.Staying = slices.DeleteFunc(slices.Clone(plan.Existing), func(name string) bool {
		return slices.ContainsFunc(plan.Operations, func(op planner.Operation) bool {
			return op.Verb == planner.VerbRemove && op.Kind == api.KindService && op.Name == name
		})
	})
	for _, t := range plan.Takeovers() {
		saved := decide.SavedTakeover{Old: swarm.Service{ID: t.Old.ID, Spec: t.Old.Spec}, Data: t.Data, Remove: t.Remove}
		for _, op := range t.By {
			was := swarm.Service{ID: op.ID, Spec: op.Had.Spec}
			was.Spec.Name = op.Name
			saved.By = append(saved.By, was)
		}
		d.start.Takeovers = append(d.start.Takeovers, saved)
	}
	return d.save(ctx)
}

// save stores the checkpoint.
func (d *execution) save(ctx context.Context) error {
	phase := api.DeploymentRunning
	if d.checkpoint.Target.Release != 0 {
		phase = api.DeploymentRollingBack
	}
	raw, err := rangejson.Marshal(d.checkpoint)
	if err == nil {
		err = d.journal.Save(ctx, phase, raw)
	}
	if err != nil {
		return fmt.Errorf("%w: store its state: %w", errRepeat, err)
	}
	return nil
}

// restoreTakeovers adds the takeovers of a deployment's first plan to a later plan.
func (d *execution) restoreTakeovers(plan *planner.Plan) {
	for _, saved := range d.start.Takeovers {
		t := &planner.Takeover{Old: saved.Old, Data: saved.Data, Remove: saved.Remove}
		for _, was := range saved.By {
			i := slices.IndexFunc(plan.Operations, func(op planner.Operation) bool { return op.Service != nil && op.Name == was.Spec.Name })
			if i >= 0 {
				op := plan.Operations[i]
				op.ID, op.Had = was.ID, was
				t.By = append(t.By, op)
			}
		}
		if len(t.By) > 0 {
			plan.AddTakeover(t)
		}
	}
}

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// A new leader continues a deployment by planning it again, which leaves only the remaining steps. Two things tell it what
// the plan cannot: each rollout has the ID of the release that requested it, and a checkpoint has the rest.

// recordStart stores what a later run and a revert need to know about the first plan.
func (d *execution) recordStart(ctx context.Context, plan *Plan) error {
	if d.start.Recorded {
		d.isResumed = true
		return nil
	}
	d.start.Recorded = true
	for _, op := range plan.operations {
		if op.Verb != VerbKeep && op.Verb != VerbResend {
			d.start.Changing = append(d.start.Changing, decide.ObjectKey(op.Kind, op.Name))
		}
	}
	d.start.Staying = slices.DeleteFunc(slices.Clone(plan.existing), func(name string) bool {
		return slices.ContainsFunc(plan.operations, func(op Operation) bool {
			return op.Verb == VerbRemove && op.Kind == api.KindService && op.Name == name
		})
	})
	for _, t := range plan.takeovers() {
		saved := decide.SavedTakeover{Old: swarm.Service{ID: t.old.ID, Spec: t.old.Spec}, Data: t.data, Remove: t.remove}
		for _, op := range t.by {
			was := swarm.Service{ID: op.ID, Spec: op.had.Spec}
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
	raw, err := json.Marshal(d.checkpoint)
	if err == nil {
		err = d.journal.Save(ctx, phase, raw)
	}
	if err != nil {
		return fmt.Errorf("%w: store its state: %w", errRepeat, err)
	}
	return nil
}

// restoreTakeovers adds the takeovers of a deployment's first plan to a later plan.
func (d *execution) restoreTakeovers(plan *Plan) {
	for _, saved := range d.start.Takeovers {
		t := &takeover{old: saved.Old, data: saved.Data, remove: saved.Remove}
		for _, was := range saved.By {
			i := slices.IndexFunc(plan.operations, func(op Operation) bool { return op.service != nil && op.Name == was.Spec.Name })
			if i >= 0 {
				op := plan.operations[i]
				op.ID, op.had = was.ID, was
				t.by = append(t.by, op)
			}
		}
		if len(t.by) > 0 {
			plan.addTakeover(t)
		}
	}
}

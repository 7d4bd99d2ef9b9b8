package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// A new leader continues a deployment by planning it again, which leaves only the remaining steps. Two things tell it what
// the plan cannot: each rollout has the ID of the release that requested it, and a checkpoint has the rest.

// checkpoint is what a deployment stores about itself.
type checkpoint struct {
	Deployment, Revert start
	// Failure is set once the deployment has failed. It is stored before anything is reverted, because the services do
	// not show the failure afterwards.
	Failure *api.DeploymentError `json:",omitempty"`
	Target  revertTarget         `json:",omitzero"`
	Data    dataProgress         `json:",omitzero"`
}

// start describes the stack before the first write of a deployment.
type start struct {
	Recorded bool `json:",omitempty"`
	// TaskVersion is the highest version of a task. A task with a higher version has changed during the deployment.
	TaskVersion uint64 `json:",omitempty"`
	// Changing has the objects that the deployment changes or removes; see objectKey.
	Changing  []string        `json:",omitempty"`
	Takeovers []savedTakeover `json:",omitempty"`
	// Staying names the existing services that the deployment does not remove.
	Staying []string `json:",omitempty"`
}

// wasRemovedByUser reports whether a service that does not exist was removed by someone else during the deployment.
func (c *checkpoint) wasRemovedByUser(service string) bool {
	// A revert removes a service in order to create it in another mode.
	isRecreated := slices.Contains(c.Revert.Changing, objectKey(api.KindService, service)) && !slices.Contains(c.Revert.Staying, service)
	return slices.Contains(c.Deployment.Staying, service) && !isRecreated
}

// savedTakeover is a takeover in a checkpoint. A later plan would not find it, because its old service is stopped.
type savedTakeover struct {
	Old    swarm.Service
	Data   string
	Remove bool
	// By has the services that take over, as they were before. A new service has only its name.
	By []swarm.Service
}

func objectKey(kind api.Kind, name string) string { return string(kind) + " " + name }

// recordStart stores what a later run and a revert need to know about the first plan.
func (d *execution) recordStart(ctx context.Context, plan *Plan) error {
	if d.start.Recorded {
		d.isResumed = true
		return nil
	}
	d.start.Recorded = true
	for _, op := range plan.operations {
		if op.Verb != VerbKeep && op.Verb != VerbResend {
			d.start.Changing = append(d.start.Changing, objectKey(op.Kind, op.Name))
		}
	}
	d.start.Staying = slices.DeleteFunc(slices.Clone(plan.existing), func(name string) bool {
		return slices.ContainsFunc(plan.operations, func(op Operation) bool {
			return op.Verb == VerbRemove && op.Kind == api.KindService && op.Name == name
		})
	})
	for _, t := range plan.takeovers() {
		saved := savedTakeover{Old: swarm.Service{ID: t.old.ID, Spec: t.old.Spec}, Data: t.data, Remove: t.remove}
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

// earlierStep returns the rollout with which an earlier run of the deployment has updated a service, or "". Sending the
// update again would repeat a migration, or an update that the cluster has rolled back.
//
// Comparing the specs would not tell, because the leader may store a spec in another form than it was sent.
func (d *execution) earlierStep(rollouts api.Rollouts) string {
	if !d.isResumed {
		return ""
	}
	since := rollouts.FromRelease(d.id)
	// The stop for replacing the data is not the service's step, which still has to start the service.
	if d.checkpoint.Data.IsReplaced && len(since) > 0 && since[0].Kind == api.RolloutStop {
		since = since[1:].FromRelease(d.id)
	}
	if len(since) == 0 {
		return ""
	}
	// The deployment has then undone the step because of a failed takeover, whose failure it did not get to record.
	isUndone := slices.ContainsFunc(since[1:], func(r api.Rollout) bool { return r.Release == d.id && r.Kind != api.RolloutRollback })
	if isUndone {
		return ""
	}
	return since[0].ID
}

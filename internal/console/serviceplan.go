package console

import (
	"fmt"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// addChanges shows the changes of a plan on the confirmation page.
func (c *confirmation) addChanges(changes ...api.PlannedChange) {
	for _, change := range changes {
		if change.Action != planner.Unchanged {
			c.Changes = append(c.Changes, change)
		}
	}
	c.Unchanged = len(c.Changes) == 0
}

// planUpdate shows what giving a service another spec would do. It fails if the cluster would refuse the spec.
func (c *confirmation) planUpdate(v *visit, current api.ServiceWithReason, spec swarm.ServiceSpec) error {
	change := api.PlannedChange{Kind: string(api.KindService), Name: current.Spec.Name}
	planner.Compare(&change, current.Spec, spec, health.NewUpdate(current.UpdateStatus, current.Reason), nil)
	if change.Action != planner.Unchanged {
		previews, err := v.cluster.DryRunServices(v.Context(), []api.PreviewRequest{{ID: current.ID, Spec: spec}})
		if err != nil {
			return err
		}
		if len(previews) == 1 {
			change.Preview = &previews[0]
		}
	}
	if change.Preview != nil && change.Preview.Refused != "" {
		return errdefs.ErrInvalidArgument.WithMessage(change.Preview.Refused)
	}
	c.addChanges(change)
	if replicasAreZero(spec) && !replicasAreZero(current.Spec) {
		c.Warnings = append(c.Warnings, "All tasks of the service stop.")
	}
	return c.warnOfGit(v, spec.Labels[api.StackLabel])
}

func replicasAreZero(spec swarm.ServiceSpec) bool {
	mode := spec.Mode.Replicated
	return mode != nil && mode.Replicas != nil && *mode.Replicas == 0
}

func planScale(v *visit, c *confirmation) error {
	current, err := v.cluster.ServiceWithReason(v.Context(), c.Fields.Get("service"))
	if err != nil {
		return err
	}
	spec, err := copySpec(current.Spec)
	if err != nil {
		return err
	}
	if _, err := editReplicas(c.Fields, &spec); err != nil {
		return err
	}
	return c.planUpdate(v, current, spec)
}

func planServiceRollback(v *visit, c *confirmation) error {
	current, err := v.cluster.ServiceWithReason(v.Context(), c.Fields.Get("service"))
	if err != nil {
		return err
	}
	if current.PreviousSpec == nil {
		return errdefs.ErrInvalidArgument.WithMessage("service " + current.Spec.Name + " does not have a previous spec")
	}
	previous := specs.RolledBack(*current.PreviousSpec, &current.Spec, time.Now())
	if health.NewUpdate(current.UpdateStatus, current.Reason).Rollback() {
		c.Warnings = append(c.Warnings, "The last change was a rollback. Another rollback returns to the version that it replaced.")
	}
	if err := c.planUpdate(v, current, previous); err != nil || !c.Unchanged {
		return err
	}
	// After an update that changed nothing, the API does not return the spec that a rollback restores.
	c.Unchanged = false
	return c.warnOfGit(v, current.Spec.Labels[api.StackLabel])
}

func planRevisionRollback(v *visit, c *confirmation) error {
	current, err := v.cluster.ServiceWithReason(v.Context(), c.Fields.Get("service"))
	if err != nil {
		return err
	}
	history, err := v.cluster.ServiceHistory(v.Context(), current.ID)
	if err != nil {
		return err
	}
	for _, r := range history {
		if strconv.FormatUint(r.Number, 10) != c.Fields.Get("revision") {
			continue
		}
		c.Effects = []string{
			"Tasks of other revisions are replaced by tasks with the image " + shortDigests(r.Image) + ".",
			fmt.Sprintf("Variables, mounts, resources and ports return to those of revision %d.", r.Number),
		}
		if r.Failed {
			c.Warnings = append(c.Warnings, "The last update to this revision failed.")
		}
		return c.warnOfGit(v, current.Spec.Labels[api.StackLabel])
	}
	return invalidField("revision", c.Fields.Get("revision"), "the service does not have this revision")
}

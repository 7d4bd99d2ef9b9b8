package serviceapi

import (
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/quota"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// maxSpecWithBefore is the maximum spec size for a service with a pre-deploy command. It is lower than
// MaxSpec, because an update stores an additional copy of the spec for the command.
const maxSpecWithBefore = 96 << 10

// validateBefore rejects a pre-deploy command on services where it cannot work.
func validateBefore(s *swarm.ServiceSpec) error {
	if s.Labels[api.BeforeLabel] == "" {
		for _, label := range []string{api.BeforeEntrypointLabel, api.BeforeTimeoutLabel} {
			if s.Labels[label] != "" {
				return control.Invalid("label %s has no effect without %s: add that label, or remove both", label, api.BeforeLabel)
			}
		}
		return nil
	}
	why := noOneOff(s)
	if scheduled, _ := orchestrator.CheckSchedule(s); scheduled || api.Job(s.Mode) { // validateSettings reports schedule errors.
		why = "is a job, and jobs have no updates that could wait for the command: run the command at the start of the job instead"
	}
	if size := specs.Size(s); size > maxSpecWithBefore {
		why = fmt.Sprintf("has a spec of %d bytes, and the limit with this label is %d: move data into configs", size, maxSpecWithBefore)
	}
	if why != "" {
		return control.Invalid("label %s: service %s %s", api.BeforeLabel, s.Name, why)
	}
	return nil
}

// noOneOff explains why no one-off command can run alongside the tasks of a spec, and what to do instead. It
// returns "" if a command can run.
func noOneOff(s *swarm.ServiceSpec) string {
	if api.HasExclusiveLabel(s) {
		return fmt.Sprintf("has %s, but the command could run at the same time as its only task: "+
			"run the command inside that task, at its start or with 'shoal exec'", api.ExclusiveLabel)
	}
	for _, m := range api.VolumeMounts("", new(compose.WithNewAnonymousVolumes(*s)), 1) {
		if m.PerSlot {
			return fmt.Sprintf("has a volume for each slot (%s), but the command would see only one of them: "+
				"run the command in each task, at its start or with 'shoal exec'", m.Source)
		}
	}
	return ""
}

// hold decides whether a changed service must wait for its pre-deploy command, and if so stores the task that
// runs the command.
func hold(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change) error {
	command := api.BeforeOf(s.Spec.Labels)
	if command.Args == "" && s.Hold == nil && len(s.Unprepared) == 0 {
		return nil
	}
	r, _ := tx.Revisions.Get(s.Revision) // UpdateRevision has ensured that the revision exists.
	if ch.Rollback && orchestrator.Unprepared(old, r) {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s never ran revision %d, as its %s has not succeeded: update to it again, or choose another one with 'shoal service rollback --to'",
			s.Spec.Name,
			r.Number,
			api.BeforeLabel,
		))
	}
	if old != nil && command.Args != "" && command != api.BeforeOf(old.Spec.Labels) {
		// The running tasks may be unchanged, but the new command gets all of their access, so check the
		// caller's permissions.
		if err := c.MayReach(&tx.View, s); err != nil {
			return err
		}
	}
	if s.Hold != nil && !ch.Rollback {
		keepPrevious(s, old)
		if scalesPrevious(s, old) {
			s.Previous = api.Clone(s.Previous)
			s.Previous.Mode = s.Spec.Mode // Scaling does not wait for the command, and is not undone if the command fails.
		}
	}
	switch {
	case command.Args == "" || ch.Rollback || ch.SkipBefore || prepared(tx, s, old, r, ch):
		if s.Hold != nil {
			orchestrator.EndHold(s, tx.Revisions.By(store.ByService, s.ID), s.Revision)
		}
		return nil
	case s.Hold == nil || s.Revision != old.Revision && !builtAgainMeanwhile(tx, s, old) || triesAgain(s, old):
		if err := startBefore(c, tx, s, old, r); err != nil {
			return err
		}
	case !s.Settings().Stopped && !old.Settings().Stopped:
		orchestrator.ContinueRollout(s, old)
		return nil
	}
	if !s.Settings().Stopped {
		orchestrator.RequestRolloutAfterCommand(s, old, c.Now().UTC())
	}
	return nil
}

// keepPrevious keeps the previous spec of a service that is waiting for its pre-deploy command, because its
// tasks still run that spec.
func keepPrevious(s, old *api.Service) {
	s.Previous, s.PreviousRevision, s.PreviousRequester = old.Previous, old.PreviousRevision, old.PreviousRequester
}

// scalesPrevious reports whether a change to a service that is waiting for its pre-deploy command should
// scale the tasks that are running in the meantime. Quotas are counted for the new spec, so additional tasks
// with different resources must wait.
func scalesPrevious(s, old *api.Service) bool {
	if s.Previous == nil || !specs.SameButScale(&old.Spec, &s.Spec) || specs.Same(old.Spec.Mode, s.Spec.Mode) {
		return false
	}
	return api.Replicas(s.Spec.Mode) < api.Replicas(s.Previous.Mode) ||
		quota.Of(1, s.Previous.TaskTemplate.Resources) == quota.Of(1, s.Spec.TaskTemplate.Resources)
}

// triesAgain reports whether a change without a new revision should run the pending pre-deploy command again.
// It should if the change sets a different command, or if the last attempt failed and the change does more
// than scale or stop the service.
func triesAgain(s, old *api.Service) bool {
	scaled := specs.SameButScale(&old.Spec, &s.Spec) && !specs.Same(&old.Spec, &s.Spec)
	return api.BeforeOf(s.Spec.Labels) != api.BeforeOf(old.Spec.Labels) || s.Hold.Failed != "" && !scaled
}

// prepared reports whether the pre-deploy command can be skipped for a revision, because equivalent tasks are
// already running or have already run after the same command.
func prepared(tx *store.Tx, s, old *api.Service, r *api.Revision, ch *change) bool {
	if old == nil {
		return false
	}
	command := api.BeforeOf(s.Spec.Labels)
	if canary, err := control.FindService(&tx.View, ch.promotes); err == nil && canary.Hold == nil &&
		api.BeforeOf(canary.Spec.Labels) == command && specs.ImageOf(&canary.Spec) == specs.ImageOf(&s.Spec) {
		return true
	}
	running := old.Revision
	if old.Hold != nil {
		running = old.PreviousRevision
	}
	for o := range tx.Revisions.By(store.ByService, s.ID) {
		switch {
		case o.OneOff != "" || orchestrator.Unprepared(old, o):
		case o.ID == r.ID:
			if o.ID == running {
				return true
			}
		case o.ID != running && api.BeforeOf(o.Spec.Labels) != command:
		case specs.SameButPlacement(&o.Spec, &r.Spec) && sameImages(o.Images, r.Images), builtAgain(o.Spec, &r.Spec):
			return true
		}
	}
	return false
}

// builtAgain reports whether two specs differ only in that their image was rebuilt from the same files, for
// example after the node with the first build was lost.
func builtAgain(was swarm.ServiceSpec, is *swarm.ServiceSpec) bool {
	inputs := api.BuildRecordOf(is.Labels).Inputs
	sameInputs := inputs != "" && api.BuildRecordOf(was.Labels).Inputs == inputs
	first, image := was.TaskTemplate.ContainerSpec.Image, is.TaskTemplate.ContainerSpec.Image
	if !sameInputs || first == image || !api.IsBuilt(first) || !api.IsBuilt(image) {
		return false
	}
	was = specs.Copy(was)
	was.TaskTemplate.ContainerSpec.Image = image
	return specs.SameButPlacement(&was, is)
}

// builtAgainMeanwhile reports whether the pre-deploy command that has already started for a service's
// previous spec also counts for the new spec, because only the image was rebuilt.
func builtAgainMeanwhile(tx *store.Tx, s, old *api.Service) bool {
	t, ok := tx.Tasks.Get(s.Hold.Task)
	return ok && !api.Before(t.Status.State, swarm.TaskStateStarting) && builtAgain(old.Spec, &s.Spec)
}

// sameImages reports whether two image sets contain the same image IDs.
func sameImages(a, b api.ImageSet) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.IDs)), slices.Sorted(slices.Values(b.IDs)))
}

// startBefore stores the task that runs the pre-deploy command for a revision, and makes the service wait for
// that task.
func startBefore(c *control.Control, tx *store.Tx, s, old *api.Service, r *api.Revision) error {
	if old != nil && api.HasExclusiveLabel(&old.Spec) {
		return control.Invalid("label %s: the command would run at the same time as the task of service %s, which has %s: "+
			"first remove that label in a separate update", api.BeforeLabel, s.Spec.Name, api.ExclusiveLabel)
	}
	spec, command := specs.Copy(compose.WithVolumesForBefore(s.Spec)), api.BeforeOf(s.Spec.Labels)
	container := spec.TaskTemplate.ContainerSpec
	container.Args, _ = api.Words(command.Args) // The command was validated with the spec.
	if command.Entrypoint != "" {
		container.Command, _ = api.Words(command.Entrypoint)
	}
	container.OpenStdin = false // Close stdin, because an interactive prompt would wait for input until the timeout.
	own, t := orchestrator.NewOneOff(s.ID, spec, r.Images, api.OneOff{Kind: api.OneOffBefore}, c.Now().UTC())
	h := api.Hold{Task: t.ID, Since: r.Number}
	switch {
	case s.Hold != nil:
		h.Since, h.Interrupted = s.Hold.Since, s.Hold.Interrupted
	case old != nil:
		s.Previous, s.PreviousRevision, s.PreviousRequester = &old.Spec, old.Revision, old.Requester
		h.Interrupted = old.Rollout().UpdateState()
	}
	s.Hold = &h
	return errors.Join(tx.Put(own), tx.Put(t))
}

// beforeWarnings returns the note for a dry run that a change would run the pre-deploy command. old is nil
// for a new service, and next is nil for a removed service.
func beforeWarnings(old, next *api.Service) []string {
	if next == nil || next.Hold == nil || old != nil && old.Hold != nil && old.Hold.Task == next.Hold.Task {
		return nil
	}
	// The note does not quote the command, because readers see it in the log of a deployment.
	return []string{"the command in " + api.BeforeLabel + " runs before any task gets this spec"}
}

// emptyVolumeWarnings returns a warning for each volume whose data the pre-deploy command does not see. A migration of a
// database in such a volume would succeed without changing the service's data.
func emptyVolumeWarnings(spec *swarm.ServiceSpec) (warnings []string) {
	if spec.Labels[api.BeforeLabel] == "" || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for i, m := range compose.WithVolumesForBefore(*spec).TaskTemplate.ContainerSpec.Mounts {
		if m.Source == "" && spec.TaskTemplate.ContainerSpec.Mounts[i].Source != "" {
			warnings = append(warnings, fmt.Sprintf("%s of service %s gets a new anonymous volume at %s, so it cannot read or change the data there: "+
				"if the command needs that data, use a named volume", api.BeforeLabel, spec.Name, m.Target))
		}
	}
	return warnings
}

// beforeNotes returns notes about the progress of a service's pre-deploy command, or the reason why it failed.
func beforeNotes(v *store.View, s *api.Service) []string {
	if u := health.StoredUpdate(s); u.BeforeFailed() {
		id, why := u.Reason.Task, u.Reason.Cause
		next := "the service keeps its previous spec"
		if s.Hold != nil {
			next = fmt.Sprintf("'shoal service update %s' tries it again", s.Spec.Name)
		}
		return []string{fmt.Sprintf("%s has failed: %s; 'shoal service logs %s' shows its output, and %s", api.BeforeLabel, why, id, next)}
	}
	if s.Hold == nil {
		return nil
	}
	t, ok := v.Tasks.Get(s.Hold.Task)
	if !ok {
		return nil
	}
	r := taskReason(v, t)
	if r.Node != "" {
		r.State += " on " + r.Node
	}
	return []string{
		fmt.Sprintf(
			"no task gets the new spec until %s has succeeded, which is %s (%s); 'shoal service logs -f %s' shows its output",
			api.BeforeLabel,
			r.State,
			r.Why,
			t.ID,
		),
	}
}

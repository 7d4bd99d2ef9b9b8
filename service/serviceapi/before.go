package serviceapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/quota"
	"shoal/service/specs"
)

// maxSpecWithBefore is below MaxSpec, as an update stores the spec once more, for the command.
const maxSpecWithBefore = 96 << 10

// validateBefore refuses a command before updates where it cannot work.
func validateBefore(s *swarm.ServiceSpec) error {
	if s.Labels[api.BeforeLabel] == "" {
		for _, label := range []string{api.BeforeEntrypointLabel, api.BeforeTimeoutLabel} {
			if s.Labels[label] != "" {
				return control.Invalid("label %s has no effect without %s: add that, or leave both out", label, api.BeforeLabel)
			}
		}
		return nil
	}
	why := noOneOff(s)
	if scheduled, _ := service.CheckSchedule(s); scheduled || api.Job(s.Mode) { // validateSettings reports errors
		why = "is a job, which has no updates to wait for it: put the command before the job's own"
	}
	if raw, _ := json.Marshal(s); len(raw) > maxSpecWithBefore { // and validateSize these
		why = fmt.Sprintf("has a spec of %d bytes, and may have %d with this label: move data into configs", len(raw), maxSpecWithBefore)
	}
	if why != "" {
		return control.Invalid("label %s: service %s %s", api.BeforeLabel, s.Name, why)
	}
	return nil
}

// noOneOff returns why no command can run beside the tasks of a spec, and the remedy; "" if one can.
func noOneOff(s *swarm.ServiceSpec) string {
	if api.Exclusive(s) {
		return fmt.Sprintf("has %s, and the command would run beside its only task: run it in that task, at its start or with 'shoal exec'", api.ExclusiveLabel)
	}
	for _, m := range api.VolumeMounts("", s, 1) {
		if m.PerSlot {
			return fmt.Sprintf("has a volume for each slot (%s), and the command would see only one: run it in each task, at its start or with 'shoal exec'", m.Source)
		}
	}
	return ""
}

// hold decides whether a changed service waits for the command of its label, and stores the task for that.
func hold(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change) error {
	command := api.BeforeOf(s.Spec.Labels)
	if command.Args == "" && s.Hold == nil && len(s.Unprepared) == 0 {
		return nil
	}
	r, _ := tx.Revisions.Get(s.Revision) // UpdateRevision has made sure of it
	if ch.Rollback && service.Unprepared(old, r) {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s never ran revision %d, as its %s has not succeeded: update to it again, or choose another one with 'shoal service rollback --to'", s.Spec.Name, r.Number, api.BeforeLabel))
	}
	if old != nil && command.Args != "" && command != api.BeforeOf(old.Spec.Labels) {
		// The tasks may stay as they are, but the command gets all that they have.
		if err := c.MayReach(&tx.View, s); err != nil {
			return err
		}
	}
	if s.Hold != nil && !ch.Rollback {
		keepPrevious(s, old)
		if scalesPrevious(s, old) {
			s.Previous = api.Clone(s.Previous)
			s.Previous.Mode = s.Spec.Mode // scaling does not wait, and is not taken back
		}
	}
	switch {
	case command.Args == "" || ch.Rollback || ch.SkipBefore || prepared(tx, s, old, r, ch):
		if s.Hold != nil {
			service.EndHold(s, tx.Revisions.By(store.ByService, s.ID), s.Revision)
		}
		return nil
	case s.Hold == nil || s.Revision != old.Revision && !builtAgainMeanwhile(tx, s, old) || triesAgain(s, old):
		if err := startBefore(c, tx, s, old, r); err != nil {
			return err
		}
	case !s.Settings().Stopped && !old.Settings().Stopped:
		s.UpdateStatus = old.UpdateStatus
		return nil
	}
	if !s.Settings().Stopped {
		s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(c.Now().UTC()), Message: api.BeforeWaits}
	}
	return nil
}

// keepPrevious leaves a service that is held the previous spec that its tasks run.
func keepPrevious(s, old *api.Service) {
	s.Previous, s.PreviousRevision, s.PreviousRequester = old.Previous, old.PreviousRevision, old.PreviousRequester
}

// scalesPrevious reports whether a change of a service that is held scales the tasks that run meanwhile. Quotas
// count those of the new spec, so more tasks of another size have to wait.
func scalesPrevious(s, old *api.Service) bool {
	if s.Previous == nil || !specs.SameButScale(&old.Spec, &s.Spec) || specs.Same(old.Spec.Mode, s.Spec.Mode) {
		return false
	}
	return api.Replicas(s.Spec.Mode) < api.Replicas(s.Previous.Mode) ||
		quota.Of(1, s.Previous.TaskTemplate.Resources) == quota.Of(1, s.Spec.TaskTemplate.Resources)
}

// triesAgain reports whether a change without a new revision runs the command that a service waits for anew:
// it names another one, or the last has failed and the change is more than scaling or stopping.
func triesAgain(s, old *api.Service) bool {
	scaled := specs.SameButScale(&old.Spec, &s.Spec) && !specs.Same(&old.Spec, &s.Spec)
	return api.BeforeOf(s.Spec.Labels) != api.BeforeOf(old.Spec.Labels) || s.Hold.Failed != "" && !scaled
}

// prepared reports whether the command need not run for a revision, because tasks like its own run, or have
// run after the same command.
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
		case o.OneOff != "" || service.Unprepared(old, o):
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

// builtAgain reports whether the tasks of two specs differ only in that their image was built a second time from the
// same files, as when the node of the first build is lost.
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

// builtAgainMeanwhile reports whether the command that has begun for a service's last spec counts for this one, too.
func builtAgainMeanwhile(tx *store.Tx, s, old *api.Service) bool {
	t, ok := tx.Tasks.Get(s.Hold.Task)
	return ok && !api.Before(t.Status.State, swarm.TaskStateStarting) && builtAgain(old.Spec, &s.Spec)
}

// sameImages reports whether nodes had the same builds under the name of an image.
func sameImages(a, b api.ImageSet) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.IDs)), slices.Sorted(slices.Values(b.IDs)))
}

// startBefore stores the task that runs the command for a revision, and has the service wait for it.
func startBefore(c *control.Control, tx *store.Tx, s, old *api.Service, r *api.Revision) error {
	if old != nil && api.Exclusive(&old.Spec) {
		return control.Invalid("label %s: the command would run beside the task of service %s, which has %s: take that label off in an update of its own first", api.BeforeLabel, s.Spec.Name, api.ExclusiveLabel)
	}
	spec, command := specs.Copy(s.Spec), api.BeforeOf(s.Spec.Labels)
	container := spec.TaskTemplate.ContainerSpec
	container.Args, _ = api.Words(command.Args) // validated with the spec
	if command.Entrypoint != "" {
		container.Command, _ = api.Words(command.Entrypoint)
	}
	container.OpenStdin = false // a question would wait for its answer until the timeout
	own, t := service.NewOneOff(s.ID, spec, r.Images, api.OneOff{Kind: api.OneOffBefore}, c.Now().UTC())
	h := api.Hold{Task: t.ID, Since: r.Number}
	switch {
	case s.Hold != nil:
		h.Since, h.Interrupted = s.Hold.Since, s.Hold.Interrupted
	case old != nil:
		s.Previous, s.PreviousRevision, s.PreviousRequester = &old.Spec, old.Revision, old.Requester
		h.Interrupted = cmp.Or(old.UpdateStatus, &swarm.UpdateStatus{}).State
	}
	s.Hold = &h
	return errors.Join(tx.Put(own), tx.Put(t))
}

// beforeWarnings tells a plan that a change would run the command. old and next are nil for a new and a removed service.
func beforeWarnings(old, next *api.Service) []string {
	if next == nil || next.Hold == nil || old != nil && old.Hold != nil && old.Hold.Task == next.Hold.Task {
		return nil
	}
	return []string{fmt.Sprintf("%s runs before any task gets this spec: %s", api.BeforeLabel, next.Spec.Labels[api.BeforeLabel])}
}

// beforeNotes says what the command before an update does, or why it has failed.
func beforeNotes(v *store.View, s *api.Service) []string {
	if id, why := api.BeforeFailure(s.UpdateStatus); id != "" {
		next := "the service has its earlier spec"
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
	return []string{fmt.Sprintf("no task gets the new spec until %s has succeeded, which is %s (%s); 'shoal service logs -f %s' shows its output", api.BeforeLabel, r.State, r.Why, t.ID)}
}

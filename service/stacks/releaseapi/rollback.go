package releaseapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// PlanRollback returns the steps that roll a stack back to the release with the given number, or to the
// default rollback target if the number is 0. It fails if an object that the release needs no longer exists.
// The client then runs the steps in dependency order.
func PlanRollback(ctx context.Context, c *control.Control, stack string, number uint64) (api.Rollback, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return api.Rollback{}, err
	}
	h := historyOf(c.View(), stack)
	if number != 0 {
		to, err := h.release(number)
		if err != nil {
			return api.Rollback{}, err
		}
		return h.planReturn(ctx, c, dataTarget{code: to, data: number})
	}
	to, err := h.defaultTarget(c.Now())
	if err != nil {
		return api.Rollback{}, err
	}
	// The plan names a restore point only if a rollback with data would choose the same release.
	if target, err := h.defaultDataTarget(c.Now()); err == nil && target.code == to && !target.isAmbiguous {
		return h.planReturn(ctx, c, target)
	}
	return h.planReturn(ctx, c, dataTarget{code: to})
}

// PlanDataRollback is PlanRollback for the default target of a rollback with data.
func PlanDataRollback(ctx context.Context, c *control.Control, stack string) (api.Rollback, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return api.Rollback{}, err
	}
	h := historyOf(c.View(), stack)
	target, err := h.defaultDataTarget(c.Now())
	if err != nil {
		return api.Rollback{}, err
	}
	return h.planReturn(ctx, c, target)
}

func (h history) planReturn(ctx context.Context, c *control.Control, target dataTarget) (api.Rollback, error) {
	stack, to := h.stack, target.code
	was, err := releases.StateOf(h.view, to)
	if err != nil {
		return api.Rollback{}, err
	}
	plan, gone := planRollback(c, h.view, stack, was)
	plan.To, plan.DataRelease, plan.IsAmbiguous = to.Release, target.data, target.isAmbiguous
	plan.UndoesRestore = h.isBeforeRestore(target.data)
	if gone = append(gone, missingImages(ctx, c, was, plan)...); len(gone) > 0 {
		slices.Sort(gone)
		return api.Rollback{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"stack %s cannot return to release %d, and nothing was changed: %s. Deploy its files again, or choose another release with --to",
			stack, to.Number, strings.Join(slices.Compact(gone), "; ")))
	}
	return plan, nil
}

// planRollback returns the steps that restore a saved stack state, and descriptions of the required objects
// that no longer exist.
func planRollback(c *control.Control, v *store.View, stack string, was *releases.State) (plan api.Rollback, gone []string) {
	was = withoutServicesForRun(was)
	is := stateOf(v, stack, was)
	for _, s := range is.Services {
		if was.Service(s.Name) == nil && api.IsOnlyForRun(s.Spec.Labels) {
			continue // Removing the service would stop its one-off commands.
		}
		if old := was.Service(s.Name); old == nil || !sameMode(old.Spec.Mode, s.Spec.Mode) {
			plan.Remove = append(plan.Remove, s.Name)
		}
	}
	for _, f := range was.Files {
		if stored, ok := v.Files(f.Kind).Get(f.ID); ok && stored.Retired {
			plan.Files = append(plan.Files, f)
		}
	}
	if names := variableapi.RollbackChanges(v, stack, was.Sources); len(names) > 0 {
		plan.Files = append(plan.Files, api.ReleasedFile{Kind: api.KindStackVariables, Name: strings.Join(names, ", ")})
	}
	for i := range was.Services {
		s := &was.Services[i]
		var present *api.Service
		if now := is.Service(s.Name); now != nil && !slices.Contains(plan.Remove, s.Name) {
			if kinds, _ := compareService(now, s); kinds == 0 && now.Spec.Labels[api.RestoringDataLabel] == "" {
				plan.Services = append(plan.Services, api.RollbackService{Spec: s.Spec, After: s.After})
				continue
			}
			present, _ = v.Services.One(store.ByName, s.Name)
		}
		spec, lacks := restoredSpec(c, v, s, present)
		gone = append(gone, lacks...)
		plan.Services = append(plan.Services, api.RollbackService{Spec: spec, After: s.After, Changes: true})
		for _, a := range spec.TaskTemplate.Networks {
			named := func(n network.CreateRequest) bool { return n.Name == a.Target }
			_, predefined := api.Predefined(a.Target)
			if _, there := v.Networks.One(store.ByName, a.Target); there || predefined || slices.ContainsFunc(plan.Networks, named) {
				continue
			}
			if i := slices.IndexFunc(was.Networks, named); i >= 0 {
				plan.Networks = append(plan.Networks, was.Networks[i])
			} else {
				gone = append(gone, "external network "+a.Target+" was removed")
			}
		}
	}
	return plan, gone
}

func sameMode(a, b swarm.ServiceMode) bool {
	return api.Job(a) == api.Job(b) && api.Global(a) == api.Global(b)
}

// restoredSpec returns the spec that a rollback restores for a service, and lists the secrets and configs of
// that spec that no longer exist. present is nil if the service does not currently exist.
func restoredSpec(c *control.Control, v *store.View, s *releases.Service, present *api.Service) (spec swarm.ServiceSpec, gone []string) {
	spec = specs.Copy(s.Spec)
	mapFileIDs(spec.TaskTemplate.ContainerSpec, func(kind api.Kind, name, id string) string {
		if id == "" {
			if f, ok := v.Files(kind).One(store.ByName, name); ok {
				return f.ID
			}
			gone = append(gone, fmt.Sprintf("external %s %s was removed", kind, name))
		} else if _, ok := v.Files(kind).Get(id); !ok {
			gone = append(gone, fmt.Sprintf("its version of %s %s was removed", kind, name))
		}
		return id
	})
	if present != nil {
		spec = specs.RolledBack(spec, &present.Spec, c.Now())
		spec.TaskTemplate.ForceUpdate = present.Spec.TaskTemplate.ForceUpdate
		// If a deployment has stopped the service for a replacement, the rollback undoes that, too.
		if spec.Labels[api.ReplacedByLabel] != present.Spec.Labels[api.ReplacedByLabel] {
			spec.Labels = api.KeepStopped(spec.Labels, s.Spec.Labels)
		}
		if present.Spec.Labels[api.RestoringDataLabel] != "" {
			spec.Labels = api.SetStopped(spec.Labels, spec.Labels[api.StoppedByFileLabel] != "")
		}
	}
	// A release has the label if a rollback with data has failed halfway.
	if spec.Labels[api.RestoringDataLabel] != "" && present == nil {
		spec.Labels = api.SetStopped(spec.Labels, false)
	}
	delete(spec.Labels, api.RestoringDataLabel)
	return spec, gone
}

// maxConcurrentImageLookups limits how many image lookups on the nodes run concurrently while a rollback is planned.
const maxConcurrentImageLookups = 16

// missingImages lists the images that a rollback needs but that are in no registry and are no longer on any node.
func missingImages(ctx context.Context, c *control.Control, was *releases.State, plan api.Rollback) []string {
	gone := make([]string, len(plan.Services))
	var questions errgroup.Group
	questions.SetLimit(maxConcurrentImageLookups)
	for i, s := range plan.Services {
		images := was.Service(s.Spec.Name).Images
		if !s.Changes || !images.Built || c.Images == nil {
			continue
		}
		questions.Go(func() error {
			name := specs.ImageOf(&s.Spec)
			found := c.Images.NodeImages(ctx, name, images.IDs)
			has := func(n api.NodeImage) bool { return len(n.Held) > 0 || slices.Contains(images.IDs, n.ID) }
			if len(found) > 0 && !slices.ContainsFunc(found, has) {
				gone[i] = "its build of image " + name + " is not on any reachable node"
			}
			return nil
		})
	}
	_ = questions.Wait() // the goroutines never return an error
	return slices.DeleteFunc(gone, func(text string) bool { return text == "" })
}

// RollbackStep names a service, secret or config of a stack, or its variables, and the release that it returns to.
type RollbackStep struct {
	To   uint64
	Kind api.Kind
	Name string
}

// RollBack restores one service, secret or config of a stack to its state in a release, using the caller's
// permissions.
func RollBack(ctx context.Context, c *control.Control, stack string, step RollbackStep) (done Restored, err error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return done, err
	}
	v := c.View()
	to, err := historyOf(v, stack).release(step.To)
	if err != nil {
		return done, err
	}
	was, err := releases.StateWith(v, to, step.Name)
	if err != nil {
		return done, err
	}
	// Every step does this, because most rollbacks change the sources without changing a variable.
	if err := variableapi.RollBack(ctx, c, stack, was.Sources, was.Files); err != nil {
		return done, err
	}
	if step.Kind == api.KindStackVariables {
		done.Warnings = variableapi.RevertWarnings(c.View(), stack)
		return done, nil
	}
	if s := was.Service(step.Name); s != nil && step.Kind == api.KindService {
		// The state of a release may have been saved before its jobs completed, for example after --detach.
		s.Completed = s.Completed || to.Worked()
		if done.ID, err = restoreService(ctx, c, stack, s, was.Volumes); err != nil {
			return done, err
		}
		job, ok := c.View().Services.Get(done.ID)
		done.IsJobKept = ok && s.Completed && serviceapi.JobCompleted(c.View(), job)
		return done, nil
	}
	for _, f := range was.Files {
		if f.Kind == step.Kind && f.Name == step.Name {
			done.ID = f.ID
			return done, secrets.Reinstate(ctx, c, f.Kind, f.ID)
		}
	}
	return done, control.Invalid("release %d of stack %s has no %s %s", to.Number, stack, step.Kind, step.Name)
}

func restoreService(
	ctx context.Context, c *control.Control, stack string, s *releases.Service, volumes []api.VolumeSpec,
) (id string, err error) {
	for range editRetries {
		v := c.View()
		present, ok := v.Services.One(store.ByName, s.Name)
		if ok && present.Spec.Labels[api.StackLabel] != stack {
			return "", errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("service %s already exists and does not belong to stack "+
				"%s: remove the service first", s.Name, stack))
		}
		spec, gone := restoredSpec(c, v, s, present)
		if len(gone) > 0 {
			return "", errdefs.ErrFailedPrecondition.WithMessage(strings.Join(gone, "; "))
		}
		to := serviceapi.Restored{Spec: spec, Images: s.Images, Unprepared: s.Unprepared, Completed: s.Completed, Requester: s.Requester}
		to.Volumes = volumes
		// Restore the release's registry credentials only if the service has no credentials for the image.
		// Existing credentials are kept, because they are newer.
		if !ok || present.RegistryAuthFor(spec.TaskTemplate.ContainerSpec.Image) == "" {
			to.RegistryAuth = s.RegistryAuth.Reveal()
		}
		if id, err = serviceapi.Restore(ctx, c, present, to); !errors.Is(err, control.ErrOutOfSequence) {
			break
		}
	}
	return id, err
}

// Restored is the result of RollBack.
type Restored struct {
	ID       string
	Warnings []string
	// IsJobKept is set if the object is a job that had completed in the release, and so does not run again.
	IsJobKept bool
}

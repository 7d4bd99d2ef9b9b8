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

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/autoscale"
	"shoal/service/fileapi"
	"shoal/service/releases"
	"shoal/service/serviceapi"
	"shoal/service/specs"
)

// PlanRollback returns what it takes to return a stack to the release of a number, or to the default for 0. It fails if
// something that the release needs is gone. The client then takes the steps, in the order of the dependencies.
func PlanRollback(ctx context.Context, c *control.Control, stack string, number uint64) (api.Rollback, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return api.Rollback{}, err
	}
	v := c.View()
	to, err := historyOf(v, stack).target(number)
	if err != nil {
		return api.Rollback{}, err
	}
	was, err := to.State(v)
	if err != nil {
		return api.Rollback{}, err
	}
	plan, gone := planRollback(c, v, stack, was)
	plan.To = to.Release
	if gone = append(gone, goneImages(ctx, c, was, plan)...); len(gone) > 0 {
		slices.Sort(gone)
		return api.Rollback{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"stack %s cannot return to release %d, and nothing was changed: %s. Deploy its files again, or choose another release with --to",
			stack, to.Number, strings.Join(slices.Compact(gone), "; ")))
	}
	return plan, nil
}

// planRollback returns the steps to a state, and what they lack.
func planRollback(c *control.Control, v *store.View, stack string, was *releases.State) (plan api.Rollback, gone []string) {
	is := stateOf(v, stack, was)
	for _, s := range is.Services {
		if old := was.Service(s.Name); old == nil || !sameMode(old.Spec.Mode, s.Spec.Mode) {
			plan.Remove = append(plan.Remove, s.Name)
		}
	}
	for _, f := range was.Files {
		if stored, ok := v.Files(f.Kind).Get(f.ID); ok && stored.Retired {
			plan.Files = append(plan.Files, f)
		}
	}
	for i := range was.Services {
		s := &was.Services[i]
		var present *api.Service
		if now := is.Service(s.Name); now != nil && !slices.Contains(plan.Remove, s.Name) {
			if kinds, _ := compareService(now, s); kinds == 0 {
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

// restoredSpec returns the spec that a service gets back, and which of its secrets and configs are gone. present is nil
// if the service does not exist.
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
		spec = autoscale.Keep(spec, &present.Spec, c.Now())
		spec.TaskTemplate.ForceUpdate = present.Spec.TaskTemplate.ForceUpdate
		spec.Labels = api.KeepStopped(spec.Labels, present.Spec.Labels)
	}
	return spec, gone
}

// imagesAtOnce bounds the questions that a plan has for the nodes at the same time.
const imagesAtOnce = 16

// goneImages names the images that no registry has, and no node any more.
func goneImages(ctx context.Context, c *control.Control, was *releases.State, plan api.Rollback) []string {
	gone := make([]string, len(plan.Services))
	var questions errgroup.Group
	questions.SetLimit(imagesAtOnce)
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
				gone[i] = "its build of image " + name + " is on no node that answers"
			}
			return nil
		})
	}
	_ = questions.Wait() // none fails
	return slices.DeleteFunc(gone, func(text string) bool { return text == "" })
}

// RollBack returns one service, secret or config of a stack to a release, with the caller's rights. The answer has its ID.
func RollBack(ctx context.Context, c *control.Control, stack string, step api.RollbackStep) (done swarm.ServiceCreateResponse, err error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return done, err
	}
	if step.To == 0 {
		return done, control.Invalid("the number of the release is missing")
	}
	v := c.View()
	to, err := historyOf(v, stack).target(step.To)
	if err != nil {
		return done, err
	}
	was, err := to.StateWith(v, step.Name)
	if err != nil {
		return done, err
	}
	if s := was.Service(step.Name); s != nil && step.Kind == api.KindService {
		done.ID, err = restoreService(ctx, c, stack, s)
		return done, err
	}
	for _, f := range was.Files {
		if f.Kind == step.Kind && f.Name == step.Name {
			done.ID = f.ID
			return done, fileapi.Reinstate(ctx, c, f.Kind, f.ID)
		}
	}
	return done, control.Invalid("release %d of stack %s has no %s %s", to.Number, stack, step.Kind, step.Name)
}

func restoreService(ctx context.Context, c *control.Control, stack string, s *releases.Service) (id string, err error) {
	for range editRetries {
		v := c.View()
		present, ok := v.Services.One(store.ByName, s.Name)
		if ok && present.Spec.Labels[api.StackLabel] != stack {
			return "", errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("service %s exists, and is not of stack %s: remove it first", s.Name, stack))
		}
		spec, gone := restoredSpec(c, v, s, present)
		if len(gone) > 0 {
			return "", errdefs.ErrFailedPrecondition.WithMessage(strings.Join(gone, "; "))
		}
		to := serviceapi.Restored{Spec: spec, Images: s.Images, Unprepared: s.Unprepared, Requester: s.Requester}
		if !ok || present.RegistryAuthFor(spec.TaskTemplate.ContainerSpec.Image) == "" { // otherwise, its own are newer
			to.RegistryAuth = s.RegistryAuth.Reveal()
		}
		if id, err = serviceapi.Restore(ctx, c, present, to); !errors.Is(err, control.ErrOutOfSequence) {
			break
		}
	}
	return id, err
}

package docker

import (
	"context"

	"shoal/internal/api"
	"shoal/task"
)

// WithMountedImages returns an executor that pulls the images that a container mounts, too. Engines
// only look whether they have these images, and refuse the container otherwise.
func (e *Executor) WithMountedImages(x task.Executor) task.Executor { return mounting{x, e} }

type mounting struct {
	task.Executor
	engine *Executor
}

// Pull implements task.Executor.
func (m mounting) Pull(ctx context.Context, a *api.Assignment, note func(string)) error {
	if err := m.Executor.Pull(ctx, a, note); err != nil {
		return err
	}
	return m.engine.pullMounted(ctx, a)
}

// pullMounted pulls the mounted images that the engine lacks. It never replaces one that is there: a
// user may have built it, and a registry may have another one of that name.
func (e *Executor) pullMounted(ctx context.Context, a *api.Assignment) error {
	cs := a.Revision.Spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return nil
	}
	for _, ref := range api.MountedImages(cs) {
		if api.ImageHost(ref) == "" {
			continue // no registry has it, and the engine says what is wrong
		}
		c, err := e.engine(ctx)
		if err != nil {
			return err
		}
		err = e.pullOnce(ctx, c, wantedImage{
			ref: ref, fixed: true, auths: mountCredentials(a, ref), key: a.Revision.ID + " " + ref, limit: a.PullLimit,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

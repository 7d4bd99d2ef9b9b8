package docker

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// WithMountedImages wraps an executor so that it also pulls the images that a container uses as mounts.
// Docker Engine does not pull these images, and refuses to create the container if they are missing.
func (im *Images) WithMountedImages(x task.Executor) task.Executor { return mounting{x, im} }

type mounting struct {
	task.Executor
	images *Images
}

// Pull implements task.Executor.
func (m mounting) Pull(ctx context.Context, a *api.Assignment, note func(string)) error {
	if err := m.Executor.Pull(ctx, a, note); err != nil {
		return err
	}
	return m.images.pullMounted(ctx, a)
}

// pullMounted pulls the images of a task's mounts and hooks that the engine does not have. It never replaces an
// existing image, because a user may have built that image locally while a registry has a different image
// with the same name.
func (im *Images) pullMounted(ctx context.Context, a *api.Assignment) error {
	cs := a.Revision.Spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return nil
	}
	for _, ref := range api.ImagesOf(&a.Revision.Spec) {
		if err := im.refuseLocalID(ctx, ref); err != nil {
			return err
		}
	}
	for _, ref := range api.ExtraImages(&a.Revision.Spec) {
		if api.ImageHost(ref) == "" {
			continue // The image cannot come from a registry, so let the engine report any problem.
		}
		c, err := im.conn.engine(ctx)
		if err != nil {
			return err
		}
		err = im.pullOnce(ctx, c, wantedImage{
			ref: ref, fixed: true, auths: mountCredentials(a, ref), key: a.Revision.ID + " " + ref, limit: a.PullLimit,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

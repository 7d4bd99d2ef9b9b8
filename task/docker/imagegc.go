package docker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/imagegc"
)

var _ imagegc.Engine = (*Images)(nil)

// fetchNew pulls an image from its registry, and reports the pulled image to the Config.Pulled callback, so
// that image garbage collection knows that the image was pulled for a task.
func (im *Images) fetchNew(ctx context.Context, c *client.Client, ref, auth string, patience time.Duration) error {
	return im.recordNew(ctx, c, ref, ref, func() error { return fetch(ctx, c, ref, image.PullOptions{RegistryAuth: auth}, patience) })
}

// recordNew calls get, which pulls or loads an image for a task, and reports the image to Config.Pulled. The
// argument id is the image's name or ID. If the engine's images could not be listed beforehand, nothing is
// reported, so garbage collection treats the image as belonging to the user.
func (im *Images) recordNew(ctx context.Context, c *client.Client, ref, id string, get func() error) error {
	if im.onPulled == nil {
		return get()
	}
	list, listed := c.ImageList(ctx, image.ListOptions{All: true})
	if err := get(); err != nil || listed != nil {
		return err
	}
	now, err := c.ImageInspect(ctx, id)
	if err != nil {
		im.log.Warn("cannot find the image that was just pulled; it will not be removed", zap.String("image", ref), zap.Error(err))
		return nil // If the image is really missing, the task that needs it reports the error.
	}
	before := make([]api.LocalImage, len(list))
	for i := range list {
		before[i] = localImage(list[i].ID, list[i].RepoTags, list[i].RepoDigests)
	}
	im.onPulled(before, ref, localImage(now.ID, now.RepoTags, now.RepoDigests))
	return nil
}

// localImage builds an api.LocalImage. It drops the placeholder <none>:<none> that Docker Engine reports for
// an image without a name.
func localImage(id string, tags, digests []string) api.LocalImage {
	none := func(ref string) bool { return strings.HasPrefix(ref, "<none>") }
	return api.LocalImage{
		ID: id, Tags: slices.DeleteFunc(slices.Clone(tags), none), Digests: slices.DeleteFunc(slices.Clone(digests), none),
	}
}

// Images implements imagegc.Engine.
func (im *Images) Images(ctx context.Context) (out []imagegc.Image, err error) {
	err = im.conn.do(ctx, func(c *client.Client) error {
		list, err := c.ImageList(ctx, image.ListOptions{All: true})
		if err != nil {
			return err
		}
		// List the containers after the images. An image that is pulled in between is not in the image list,
		// so it cannot be removed by mistake.
		cs, err := c.ContainerList(ctx, container.ListOptions{All: true})
		if err != nil {
			return err
		}
		used, parents := map[string]bool{}, map[string]bool{}
		for _, ct := range cs {
			used[ct.ImageID] = true
		}
		for _, i := range list {
			parents[i.ParentID] = true
		}
		for _, i := range list {
			if refs := im.received.get(i.ID).refs(); len(refs) > 0 && len(i.RepoDigests) == 0 {
				i.RepoDigests = refs // Services refer to the image by these digest references.
			}
			var clusterIDs []string
			for _, conversion := range im.received.get(i.ID).Conversions {
				clusterIDs = append(clusterIDs, conversion.ID)
			}
			out = append(out, imagegc.Image{
				LocalImage: localImage(i.ID, i.RepoTags, i.RepoDigests), Size: uint64(max(0, i.Size)),
				InUse: used[i.ID], IsParent: parents[i.ID], ClusterIDs: clusterIDs,
			})
		}
		return nil
	})
	return out, err
}

// RemoveImage implements imagegc.Engine. It never forces the removal, so the engine refuses to remove an
// image that a container or another image needs. Untagged parent images are removed as well.
func (im *Images) RemoveImage(ctx context.Context, i api.LocalImage) error {
	return im.conn.do(ctx, func(c *client.Client) error {
		refs := []string{i.ID}
		if severalNames(i) {
			// An image with several names can be removed by ID only with force, so remove each name instead.
			refs = slices.Concat(i.Tags, i.Digests)
		}
		for n, ref := range refs {
			_, err := c.ImageRemove(ctx, ref, image.RemoveOptions{PruneChildren: true})
			if errdefs.IsNotFound(err) && n > 0 {
				continue // The engine removes a digest reference together with the last tag of its repository.
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// severalNames reports whether an image has more than one tag, or names in several repositories.
func severalNames(i api.LocalImage) bool {
	repositories := map[string]bool{}
	for _, ref := range slices.Concat(i.Tags, i.Digests) {
		if named, err := reference.ParseNormalizedNamed(ref); err == nil {
			repositories[named.Name()] = true
		}
	}
	return len(i.Tags) > 1 || len(repositories) > 1
}

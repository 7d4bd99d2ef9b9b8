package docker

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// HeldImages returns which of the given image IDs the engine has. Any failure to inspect an image is returned
// as an error, because the leader assumes that an image missing from the result is lost.
func (im *Images) HeldImages(ctx context.Context, ids []string) (map[string]api.HeldImage, error) {
	held := map[string]api.HeldImage{}
	err := im.conn.do(ctx, func(c *client.Client) error {
		for _, id := range ids {
			in, err := c.ImageInspect(ctx, im.localImageRef(ctx, id))
			if errdefs.IsNotFound(err) {
				continue
			}
			if err != nil {
				return err
			}
			held[id] = api.HeldImage{Platform: platformOf(in), Size: uint64(max(0, in.Size))}
		}
		return nil
	})
	return held, err
}

func isSpareCopy(in image.InspectResponse) bool {
	return slices.ContainsFunc(in.RepoTags, api.IsSpareCopy)
}

// NameSpareCopy tags a spare copy of an image (an extra copy that this node received before any task needed
// it) with the service's image name. The image also keeps the tag that marks it as a spare copy, so that
// "docker image prune" does not remove it after the service's tag has moved to a later build. NameSpareCopy
// implements images.Engine.
func (im *Images) NameSpareCopy(ctx context.Context, id, name string) error {
	id = im.localImageRef(ctx, id)
	if im.received.get(id).Name == familiar(name) {
		return nil // The image was already tagged for an earlier task.
	}
	spare := false
	err := im.conn.do(ctx, func(c *client.Client) error {
		in, err := c.ImageInspect(ctx, id)
		spare = isSpareCopy(in)
		return err
	})
	if err != nil || !spare {
		return err
	}
	tag, err := im.NameFor(ctx, id, name)
	if err != nil || tag == "" {
		return err
	}
	return im.conn.do(ctx, func(c *client.Client) error {
		return im.recordNew(ctx, c, tag, id, func() error { return c.ImageTag(ctx, id, tag) })
	})
}

package docker

import (
	"context"
	"io"

	"github.com/docker/docker/client"
)

// NameBuild gives a built image a further name. id is the image's ID in the cluster.
func (im *Images) NameBuild(ctx context.Context, id, name string) error {
	id = im.localImageRef(ctx, id)
	return im.conn.do(ctx, func(c *client.Client) error {
		return im.recordNew(ctx, c, name, id, func() error { return c.ImageTag(ctx, id, name) })
	})
}

// ExportBuild returns a built image as "docker save" writes it. id is the image's ID in the cluster.
func (im *Images) ExportBuild(ctx context.Context, id string) (io.ReadCloser, error) {
	return im.SaveImage(ctx, im.localImageRef(ctx, id))
}

package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/images"
)

var _ images.Engine = (*Images)(nil)

// ImageHost implements images.Engine.
func (im *Images) ImageHost(ctx context.Context) (platform string, manifests bool, err error) {
	info, err := im.conn.cachedInfo(ctx)
	if err != nil {
		return "", false, err
	}
	return info.OSType + "/" + goArch(info.Architecture), usesContainerdStore(info.DriverStatus), nil
}

// usesContainerdStore reports whether an engine uses the containerd image store, which identifies images by their
// manifest digest. The argument is the status of the engine's storage driver.
func usesContainerdStore(status [][2]string) bool {
	return slices.Contains(status, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
}

// goArch converts the kernel's name for a CPU architecture, such as x86_64, to the name that images use, such
// as amd64.
func goArch(kernel string) string {
	switch {
	case kernel == "x86_64":
		return "amd64"
	case kernel == "aarch64":
		return "arm64"
	case kernel == "i386", kernel == "i686":
		return "386"
	case strings.HasPrefix(kernel, "arm"):
		return "arm"
	}
	return kernel
}

// ImageInfo implements images.Engine.
func (im *Images) ImageInfo(ctx context.Context, id string) (out api.ImageInfo, err error) {
	_, manifests, err := im.ImageHost(ctx)
	if err != nil {
		return api.ImageInfo{}, err
	}
	localID, originals := im.ResolveImage(ctx, id)
	err = im.conn.do(ctx, func(c *client.Client) error {
		in, err := c.ImageInspect(ctx, localID)
		if err != nil {
			return err
		}
		out = api.ImageInfo{ID: in.ID, Platform: platformOf(in), Layers: in.RootFS.Layers, Manifest: manifests}
		if localID != id {
			out.ID = id
			out.Manifest = len(originals) > 0
			out.Converted = out.Manifest
		}
		return nil
	})
	return out, err
}

func platformOf(in image.InspectResponse) string {
	return strings.TrimSuffix(in.Os+"/"+in.Architecture+"/"+in.Variant, "/")
}

// inspectsAtOnce limits how many images are inspected at a time.
const inspectsAtOnce = 4

// LayersHeld implements images.Engine. It has to inspect every image, because the engine's image list does
// not include layers.
func (im *Images) LayersHeld(ctx context.Context, layers []string) (held int, err error) {
	err = im.conn.do(ctx, func(c *client.Client) error {
		list, err := c.ImageList(ctx, image.ListOptions{})
		if err != nil {
			return err
		}
		var mu sync.Mutex
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(min(inspectsAtOnce, 2*runtime.NumCPU()))
		for _, i := range list {
			g.Go(func() error {
				in, err := c.ImageInspect(ctx, i.ID)
				if err != nil {
					if errdefs.IsNotFound(err) {
						return nil // The image was removed in the meantime.
					}
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				held = max(held, commonPrefixLen(layers, in.RootFS.Layers))
				return nil
			})
		}
		return g.Wait()
	})
	return held, err
}

// commonPrefixLen returns the length of the common prefix of two lists.
func commonPrefixLen(a, b []string) int {
	for i := range a {
		if i == len(b) || a[i] != b[i] {
			return i
		}
	}
	return len(a)
}

// SaveImage implements images.Engine.
func (im *Images) SaveImage(ctx context.Context, id string) (archive io.ReadCloser, err error) {
	err = im.conn.do(ctx, func(c *client.Client) error {
		archive, err = c.ImageSave(ctx, []string{id})
		return err
	})
	return archive, err
}

// LoadImage implements images.Engine. Image garbage collection treats the loaded image like an image that was
// pulled for a task.
func (im *Images) LoadImage(ctx context.Context, id, name string, archive io.Reader) error {
	return im.conn.do(ctx, func(c *client.Client) error {
		return im.recordNew(ctx, c, cmp.Or(withoutDigest(name), name), id, func() error { return load(ctx, c, archive) })
	})
}

func load(ctx context.Context, c *client.Client, archive io.Reader) error {
	resp, err := c.ImageLoad(ctx, archive, client.ImageLoadWithQuiet(true))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	for lines := json.NewDecoder(resp.Body); ; {
		var line struct{ Error, Stream string }
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case line.Error != "":
			return errors.New(line.Error)
		// The containerd image store reports this error as ordinary output.
		case strings.HasPrefix(line.Stream, "Error unpacking image"):
			return errors.New(strings.TrimSpace(line.Stream))
		}
	}
}

package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
)

// identityAPI is the first Docker API version in which an engine with the containerd image store reports
// which images it pulled. The client library does not support that version, so it is used only for the
// requests that ask for an image's origin.
const identityAPI = "1.53"

// originClient returns a Docker client that uses API version identityAPI, or nil if the engine's API version
// is older.
func (cn *Connection) originClient(engine string) (*client.Client, error) {
	if versions.LessThan(engine, identityAPI) {
		return nil, nil
	}
	return cn.newClient(identityAPI)
}

// currentOriginClient returns the result of originClient for the connected engine.
func (cn *Connection) currentOriginClient() *client.Client {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	return cn.origins
}

// origin holds what the engine reports about where an image came from.
type origin struct {
	known  bool // known is false for engines older than identityAPI, which do not report an image's origin.
	pulled bool // The engine pulled the image from a registry or pushed it to a registry, or a build used the image.
}

// inspectOrigin inspects an image and also returns where the image came from. It gets both with one request,
// because each request is slow with the containerd image store.
func (cn *Connection) inspectOrigin(ctx context.Context, c *client.Client, ref string) (in image.InspectResponse, from origin, err error) {
	newer := cn.currentOriginClient()
	if newer == nil {
		in, err = c.ImageInspect(ctx, ref)
		return in, from, err
	}
	var raw bytes.Buffer
	if in, err = newer.ImageInspect(ctx, ref, client.ImageInspectWithRawResponse(&raw)); err != nil {
		return in, from, err
	}
	var more struct {
		Identity struct{ Pull []struct{ Repository string } }
	}
	err = json.Unmarshal(raw.Bytes(), &more)
	return in, origin{known: true, pulled: len(more.Identity.Pull) > 0}, err
}

// fromRegistry reports whether an image was pulled from a registry or pushed to a registry. Engines that
// identify images by their manifest digest list a repository digest for every image, even a locally built
// image. If such an engine does not report which images it pulled, the result is unsure, except for images
// that were received from other nodes. A recorded local base counts as built.
func (im *Images) fromRegistry(in image.InspectResponse, from origin) (registry, unsure bool) {
	if slices.ContainsFunc(in.RepoDigests, func(d string) bool { return !strings.HasSuffix(d, "@"+in.ID) }) {
		return true, false
	}
	if came := im.received.get(in.ID); came.Ref != "" || came.Name != "" || came.LocalBase || len(in.RepoDigests) == 0 {
		return came.Ref != "", false
	}
	return from.pulled, !from.known
}

// recordLocalBases records which of the images that a Dockerfile uses are in no registry. It must run before the build,
// because BuildKit marks every image that it uses as pulled. A service with such an image would get no spare copy.
func (im *Images) recordLocalBases(ctx context.Context, c *client.Client, r *api.BuildRequest) error {
	if im.conn.currentOriginClient() == nil {
		return nil
	}
	var ids []string
	for _, name := range imagerefs.List(r.Dockerfile, imagerefs.Options{Args: r.Args, Target: r.Target}) {
		in, from, err := im.conn.inspectOrigin(ctx, c, name)
		if err != nil {
			continue // The build pulls a missing image, and reports other errors.
		}
		// Only the containerd image store has descriptors, and only there does a build mark images.
		if in.Descriptor != nil && !from.pulled {
			ids = append(ids, in.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	exists, err := existingImages(ctx, c)
	if err != nil {
		return err
	}
	return im.received.addLocalBases(ids, exists)
}

// notePush records that an image is no longer only local. The engine's mark cannot tell a push from the use in a build.
func (im *Images) notePush(ctx context.Context, c *client.Client, name string) {
	if im.conn.currentOriginClient() == nil {
		return
	}
	in, err := c.ImageInspect(ctx, name)
	if err != nil {
		return // The name was removed after the push, or the engine is stopping.
	}
	if err := im.received.removeLocalBase(in.ID); err != nil {
		im.log.Warn("cannot record that an image was pushed", zap.String("image", name), zap.Error(err))
	}
}

func (r *received) removeLocalBase(id string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	record := r.images[id]
	if !record.LocalBase {
		return nil
	}
	record.LocalBase = false
	r.images[id] = record
	return r.save()
}

func (r *received) addLocalBases(ids []string, exists map[string]bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	r.dropRemoved(exists)
	for _, id := range ids {
		record := r.images[id]
		record.LocalBase = true
		r.images[id] = record
	}
	return r.save()
}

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

// origin holds what the engine reports about where an image came from.
type origin struct {
	known  bool // known is false for engines older than identityAPI, which do not report an image's origin.
	pulled bool // The engine pulled the image from a registry or pushed it to a registry.
}

// inspectOrigin inspects an image and also returns where the image came from. It gets both with one request,
// because each request is slow with the containerd image store.
func (cn *Connection) inspectOrigin(ctx context.Context, c *client.Client, ref string) (in image.InspectResponse, from origin, err error) {
	cn.mu.Lock()
	newer := cn.origins
	cn.mu.Unlock()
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
// that were received from other nodes.
func (im *Images) fromRegistry(in image.InspectResponse, from origin) (registry, unsure bool) {
	if slices.ContainsFunc(in.RepoDigests, func(d string) bool { return !strings.HasSuffix(d, "@"+in.ID) }) {
		return true, false
	}
	if came := im.received.get(in.ID); came.Ref != "" || came.Name != "" || len(in.RepoDigests) == 0 {
		return came.Ref != "", false
	}
	return from.pulled, !from.known
}

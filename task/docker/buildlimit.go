package docker

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/task/builder"
	"github.com/shoal-cluster/shoal/task/builder/dockerfile"
)

// buildLimited builds an image for a caller with limited permissions. The Dockerfile is checked and rewritten
// before it is sent to the engine.
func (bs *Builds) buildLimited(ctx context.Context, c *client.Client, job builder.Job, isClassic bool, progress io.Writer) (id string, err error) {
	relay := bs.relays.NewRelay(job.BuildRequest, &api.OutboundLimit{})
	defer func() {
		if failure := relay.Close(); err != nil && failure != nil && !errdefs.IsUnavailable(err) {
			err = failure
		}
	}()
	node := &buildNode{builds: bs, client: c, request: job.BuildRequest, relay: relay, progress: progress, repositoryImage: job.RepositoryImage}
	checked := *job.BuildRequest
	checked.Dockerfile, err = dockerfile.Restrict(ctx, job.BuildRequest, node, isClassic)
	if err != nil {
		return "", err
	}
	job.BuildRequest = &checked
	return buildWith(ctx, c, job, isClassic, progress)
}

// buildNode implements dockerfile.Node.
type buildNode struct {
	builds   *Builds
	client   *client.Client
	request  *api.BuildRequest
	relay    *builder.Relay
	progress io.Writer

	repositoryImage func(context.Context, dockerfile.Repository) (string, error)
}

func (n *buildNode) RepositoryImage(ctx context.Context, r dockerfile.Repository) (string, error) {
	return n.repositoryImage(ctx, r)
}

func (n *buildNode) Relay(url string) (string, error) { return n.relay.Add(url) }

func (n *buildNode) CheckImage(ctx context.Context, name, platform string) error {
	_, isHere, err := n.local(ctx, name, platform)
	if err != nil || isHere && !n.mustPull(name) {
		return err
	}
	return outbound.CheckImage(ctx, n.request.Limit.Outbound, name)
}

// Base returns a base image pinned to its digest, so that the registry cannot serve the build a different
// image than the image that was checked.
func (n *buildNode) Base(ctx context.Context, name, platform string) (dockerfile.Base, error) {
	found, isHere, err := n.local(ctx, name, platform)
	if err != nil {
		return dockerfile.Base{}, err
	}
	if isHere && !n.mustPull(name) {
		return baseOf(withKnownDigest(name, found), found), nil
	}
	if err := outbound.CheckImage(ctx, n.request.Limit.Outbound, name); err != nil {
		return dockerfile.Base{}, err
	}
	ref, err := n.pull(ctx, name, platform)
	if err != nil {
		return dockerfile.Base{}, err
	}
	// Like BuildKit, accept an image that exists only for another platform: a stage may only provide files.
	found, err = n.client.ImageInspect(ctx, ref)
	if err != nil {
		return dockerfile.Base{}, n.explain(name, err)
	}
	return baseOf(ref, found), nil
}

// mustPull reports whether the registry is asked for an image that the engine already has.
func (n *buildNode) mustPull(name string) bool { return n.request.Pull && !api.IsBuilt(name) }

// local returns the image that the engine has under the given name. isHere is false if the engine has no such
// image or the image is for a different platform.
func (n *buildNode) local(ctx context.Context, name, platform string) (found image.InspectResponse, isHere bool, err error) {
	if err := n.builds.images.refuseLocalID(ctx, name); err != nil {
		return found, false, err
	}
	found, err = n.client.ImageInspect(ctx, name)
	switch {
	case errdefs.IsNotFound(err):
		return found, false, nil
	case err != nil:
		return found, false, n.explain(name, err)
	}
	return found, withoutVariant(n.fullPlatform(platform)) == found.Os+"/"+found.Architecture, nil
}

// fullPlatform expands a --platform value to a full platform. The value may name only an operating system or
// only an architecture.
func (n *buildNode) fullPlatform(platform string) string {
	nodeSystem, _ := api.SplitPlatform(n.request.Platform)
	switch {
	case platform == nodeSystem:
		return withoutVariant(n.request.Platform)
	case !strings.Contains(platform, "/"):
		return withoutVariant(nodeSystem + "/" + platform)
	case strings.Count(platform, "/") == 1:
		return withoutVariant(platform)
	}
	return withoutVariant(platform) + "/" + path.Base(platform)
}

func withoutVariant(platform string) string {
	system, arch := api.SplitPlatform(platform)
	return system + "/" + arch
}

// resolve returns the digest reference and the platform with which the engine should pull a base image.
//
// An engine stores only one image under the digest of a multi-platform index, and tasks run that image. The
// index digest is therefore used only for the node's own platform. An image for any other platform is pulled
// by its platform-specific digest.
func (n *buildNode) resolve(ctx context.Context, name, platform, auth string) (ref, pulledFor string, err error) {
	platform = n.fullPlatform(platform)
	isNative := withoutVariant(platform) == withoutVariant(n.request.Platform)
	if isNative {
		platform = withoutVariant(platform)
	}
	if isNative && pinned(name) {
		return name, platform, nil
	}
	found, err := n.client.DistributionInspect(ctx, name, auth)
	if err != nil {
		return "", "", n.explain(name, err)
	}
	tagged, _, _ := strings.Cut(name, "@")
	ref = tagged + "@" + found.Descriptor.Digest.String()
	if isNative || !slices.Contains(indexTypes, found.Descriptor.MediaType) {
		return ref, platform, nil
	}
	if n.builds.platformDigest == nil {
		return "", "", fmt.Errorf("cannot get image %s for platform %s on this node: remove --platform", name, platform)
	}
	digest, err := n.builds.platformDigest(outbound.WithLimit(ctx, n.request.Limit.Outbound), ref, platform, []string{auth})
	if err != nil {
		return "", "", fmt.Errorf("cannot get image %s: %w", name, err)
	}
	return tagged + "@" + digest, platform, nil
}

// indexTypes are the media types of multi-platform images.
var indexTypes = []string{"application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json"}

// pull pulls an image by its digest and returns the digest reference. Pulling by digest does not move any tag
// that a service on this node uses.
func (n *buildNode) pull(ctx context.Context, name, platform string) (string, error) {
	auth := n.request.Logins[api.ImageHost(name)]
	ref, platform, err := n.resolve(ctx, name, platform, auth.Reveal())
	if err != nil {
		return "", err
	}
	if _, isHere, err := n.local(ctx, ref, platform); err != nil || isHere {
		return ref, err
	}
	fmt.Fprintln(n.progress, "Pulling base image", ref)
	err = n.builds.images.recordNew(ctx, n.client, ref, ref, func() error {
		return fetch(ctx, n.client, ref, image.PullOptions{RegistryAuth: auth.Reveal(), Platform: platform}, 0)
	})
	if err != nil {
		return "", n.explain(name, err)
	}
	return ref, nil
}

func (n *buildNode) explain(name string, err error) error {
	if lostEngine(err) {
		return engineLost(err)
	}
	return fmt.Errorf("cannot get image %s: %s", name, n.builds.images.explainPull(n.request.Limit.Outbound, name, err))
}

// withKnownDigest appends to an image name the registry digest with which the engine pulled the image.
// containerd's image store also lists a digest for images that come from no registry. That digest equals the
// image ID and is ignored.
func withKnownDigest(name string, found image.InspectResponse) string {
	repository, _ := api.SplitImage(name)
	for _, known := range found.RepoDigests {
		if digest, ok := strings.CutPrefix(known, repository+"@"); ok && digest != found.ID && !pinned(name) {
			return name + "@" + digest
		}
	}
	return name
}

func baseOf(ref string, found image.InspectResponse) dockerfile.Base {
	if found.Config == nil {
		return dockerfile.Base{Ref: ref}
	}
	return dockerfile.Base{Ref: ref, Env: found.Config.Env, OnBuild: found.Config.OnBuild}
}

package docker

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"

	"shoal/internal/api"
	"shoal/internal/outbound"
	"shoal/task/builder"
	"shoal/task/builder/dockerfile"
)

// buildLimited builds for a limited caller, from a Dockerfile that is checked and rewritten.
func (e *Executor) buildLimited(ctx context.Context, c *client.Client, job builder.Job, isClassic bool, progress io.Writer) (id string, err error) {
	relay := e.relays.NewRelay(job.BuildRequest, &api.OutboundLimit{})
	defer func() {
		if failure := relay.Close(); err != nil && failure != nil && !errdefs.IsUnavailable(err) {
			err = failure
		}
	}()
	node := &buildNode{executor: e, client: c, request: job.BuildRequest, relay: relay, progress: progress}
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
	executor *Executor
	client   *client.Client
	request  *api.BuildRequest
	relay    *builder.Relay
	progress io.Writer
}

func (n *buildNode) Relay(url string) (string, error) { return n.relay.Add(url) }

func (n *buildNode) CheckImage(ctx context.Context, name, platform string) error {
	_, isHere, err := n.local(ctx, name, platform)
	if err != nil || isHere && !n.request.Pull {
		return err
	}
	return outbound.CheckImage(ctx, n.request.Limit.Outbound, name)
}

// Base returns an image by its digest, so that its registry cannot give the build another image than was checked.
func (n *buildNode) Base(ctx context.Context, name, platform string) (dockerfile.Base, error) {
	found, isHere, err := n.local(ctx, name, platform)
	if err != nil {
		return dockerfile.Base{}, err
	}
	if isHere && !n.request.Pull {
		return baseOf(withKnownDigest(name, found), found), nil
	}
	if err := outbound.CheckImage(ctx, n.request.Limit.Outbound, name); err != nil {
		return dockerfile.Base{}, err
	}
	ref, err := n.pull(ctx, name, platform)
	if err != nil {
		return dockerfile.Base{}, err
	}
	found, isHere, err = n.local(ctx, ref, platform)
	if err == nil && !isHere {
		err = fmt.Errorf("image %s is not available for platform %s", name, platform)
	}
	return baseOf(ref, found), err
}

// local returns the image that the engine has under a name. isHere is false if that is for another platform.
func (n *buildNode) local(ctx context.Context, name, platform string) (found image.InspectResponse, isHere bool, err error) {
	found, err = n.client.ImageInspect(ctx, name)
	switch {
	case errdefs.IsNotFound(err):
		return found, false, nil
	case err != nil:
		return found, false, n.explain(name, err)
	}
	if !strings.Contains(platform, "/") { // --platform may name only a system or an architecture
		system, arch := api.SplitPlatform("linux/" + platform)
		return found, platform == system || found.Architecture == arch, nil
	}
	system, arch := api.SplitPlatform(platform)
	return found, found.Os == system && found.Architecture == arch, nil
}

// pull gets an image by its digest, which moves no tag that a service on this node uses. It returns that reference.
func (n *buildNode) pull(ctx context.Context, name, platform string) (string, error) {
	auth := n.request.Logins[api.ImageHost(name)]
	ref := name
	if !pinned(name) {
		found, err := n.client.DistributionInspect(ctx, name, auth.Reveal())
		if err != nil {
			return "", n.explain(name, err)
		}
		ref += "@" + found.Descriptor.Digest.String()
	}
	if _, isHere, err := n.local(ctx, ref, platform); err != nil || isHere {
		return ref, err
	}
	fmt.Fprintln(n.progress, "Pulling base image", ref)
	err := n.executor.recordNew(ctx, n.client, ref, ref, func() error {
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
	return fmt.Errorf("cannot get image %s: %s", name, n.executor.explainPull(n.request.Limit.Outbound, name, err))
}

// withKnownDigest adds the digest by which the engine has pulled an image. containerd's store also lists a digest for
// images of no registry: it is their ID.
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

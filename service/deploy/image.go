package deploy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/service/compose"
)

// ResolveMode says when a deployment asks the registry for the digest and the platforms of an image.
type ResolveMode string

// The values of ResolveMode.
const (
	ResolveAlways ResolveMode = "always"
	// resolve the image only if the service does not have the image of the Compose file; see hasFileImage
	ResolveChanged ResolveMode = "changed"
	ResolveNever   ResolveMode = "never"
)

// Valid reports whether m is one of the three modes.
func (m ResolveMode) Valid() bool {
	return m == ResolveAlways || m == ResolveChanged || m == ResolveNever
}

// image pins the image of an existing service to a digest. If the service has the stack file's image and
// the registry does not respond, the service keeps its current digest: an unreachable registry must never
// cause tasks to be replaced.
func (p *planner) image(ctx context.Context, service *compose.Service, had swarm.ServiceSpec, auth string) (warnings []string) {
	spec, mode := &service.Spec, p.resolveMode(*service)
	// An image that shoal built is in no registry, and its tag always refers to the same image.
	if image := spec.TaskTemplate.ContainerSpec.Image; api.IsBuilt(image) {
		// The label alone does not show which image the service has, because "service update --image" leaves the label as it is.
		if current := had.TaskTemplate.ContainerSpec; current != nil && strings.Split(current.Image, "@")[0] == image {
			keepImage(spec, had)
		}
		return nil
	}
	if p.migratesForFollower(*spec, had) {
		keepImage(spec, had)
		return nil
	}
	if followed, kept := api.KeepFollowed(*spec, had); kept {
		keepImage(spec, had)
		image, _, _ := strings.Cut(followed.TaskTemplate.ContainerSpec.Image, "@")
		return []string{
			fmt.Sprintf(
				"keeping image %s: automatic image updates (%s=%s) have replaced the stack file's image %s with it",
				image,
				api.FollowLabel,
				spec.Labels[api.FollowLabel],
				spec.Labels[compose.LabelImage],
			),
		}
	}
	unchanged := p.hasFileImage(*spec, had)
	if !unchanged && sameImage(*spec, had) && spec.TaskTemplate.ContainerSpec.Image != had.TaskTemplate.ContainerSpec.Image {
		p.result.warnings = append(p.result.warnings, fmt.Sprintf("service %s returns from image %s to image %s of the Compose file",
			spec.Name, had.TaskTemplate.ContainerSpec.Image, spec.Labels[compose.LabelImage]))
	}
	isRetry := p.RetryImages && len(p.rolledBack[spec.Name]) > 0
	if mode == ResolveAlways || mode == ResolveChanged && (!unchanged || isRetry) {
		current := ""
		if unchanged {
			current = had.TaskTemplate.ContainerSpec.Image
		}
		found := p.lookUp(ctx, spec, current, auth)
		if found.failure == nil && unchanged && p.isOnlyNewIndex(ctx, *spec, current, found.image, auth) {
			keepImage(spec, had)
			return nil
		}
		if found.failure == nil || !unchanged {
			found.pin(&spec.TaskTemplate)
			return found.warnings
		}
		// An image without a digest may be in no registry at all. But an expired login hides every new image until it is renewed.
		differsFromFile := !namesImage(spec.Labels[compose.LabelImage], current)
		if hasDigest(current) || differsFromFile || registryauth.IsExpired(found.failure.Error()) {
			p.result.warnings = append(p.result.warnings, fmt.Sprintf("service %s keeps its current image: cannot look up image %s in its registry: %s",
				spec.Name, found.image, found.cause()))
		}
	}
	if unchanged {
		keepImage(spec, had)
		// Docker Compose replaces a container whose image was built again under the same name, without asking a registry.
		asCompose := mode == ResolveChanged && p.stack.Semantics == compose.ComposeSemantics
		if mode == ResolveNever || asCompose && !hasDigest(spec.TaskTemplate.ContainerSpec.Image) {
			p.pinRebuilt(ctx, spec.TaskTemplate.ContainerSpec)
		}
	}
	return nil
}

// registryAuth returns the encoded credentials to send for an image. They are empty without Options.RegistryAuth.
func (p *planner) registryAuth(ctx context.Context, image string) (string, error) {
	if p.RegistryAuth == nil || api.IsBuilt(image) {
		return "", nil
	}
	return p.RegistryAuth(ctx, image)
}

// imageLookup is a question to a registry.
type imageLookup struct {
	image string
	auth  [sha256.Size]byte // a hash of the credentials
}

// lookUp asks the registry about the image of a service, but only once for each image. All services with the same tag
// therefore get the same digest, even if the tag moves during the deployment. current is the image that the service has
// under that tag, or "". With Options.RequireRegistry, a failure refuses the deployment.
func (p *planner) lookUp(ctx context.Context, spec *swarm.ServiceSpec, current, auth string) resolvedImage {
	key := imageLookup{spec.TaskTemplate.ContainerSpec.Image, sha256.Sum256([]byte(auth))}
	found, ok := p.resolved[key]
	if !ok {
		found = resolveImage(ctx, p.docker, p.cluster, key.image, auth)
		p.resolved[key] = found
	}
	needsNoRegistry := hasDigest(key.image) || found.isOnlyOnNodes() && !hasDigest(current)
	if p.RequireRegistry && found.failure != nil && !needsNoRegistry {
		p.refuseService(spec.Name, "cannot look up image %s in its registry: %s; try again, or deploy without --pull always", key.image, found.cause())
	}
	found.warnings = slices.Clone(found.warnings)
	return found
}

// isMissing reports whether the registry has told lookUp that an image does not exist, and no node has the image.
func (p *planner) isMissing(image, auth string) bool {
	found := p.resolved[imageLookup{image, sha256.Sum256([]byte(auth))}]
	return errdefs.IsNotFound(found.failure) && !found.onNodes
}

// pinRebuilt pins the digest of an image that was rebuilt on the nodes under the same name. It asks the
// leader only once per image, because the leader reads all services of the cluster for each answer.
func (p *planner) pinRebuilt(ctx context.Context, container *swarm.ContainerSpec) {
	image := container.Image
	if pinned, ok := p.rebuilt[image]; ok {
		container.Image = pinned
		return
	}
	PinRebuilt(ctx, p.cluster, container)
	p.rebuilt[image] = container.Image
}

// sameImage reports whether the stack file names the same image as in the last deployment.
func sameImage(spec, had swarm.ServiceSpec) bool {
	return spec.Labels[compose.LabelImage] == had.Labels[compose.LabelImage] && had.TaskTemplate.ContainerSpec != nil
}

// hasFileImage reports whether a service counts as having the image of the stack file. Swarm compares only with the last
// deployment. Docker Compose also returns to the file's image after someone has given the service another one, unless
// the file itself asks for that: with automatic image updates, or with a canary that was promoted.
func (p *planner) hasFileImage(spec, had swarm.ServiceSpec) bool {
	if !sameImage(spec, had) {
		return false
	}
	if p.stack.Semantics != compose.ComposeSemantics || spec.Labels[api.FollowLabel] != "" {
		return true
	}
	running := had.TaskTemplate.ContainerSpec.Image
	isPromoted := func(s compose.Service) bool {
		return isCanary(&s) && s.Spec.Labels[api.CanaryOfLabel] == spec.Name && namesImage(s.Spec.Labels[compose.LabelImage], running)
	}
	return namesImage(spec.Labels[compose.LabelImage], running) || slices.ContainsFunc(p.stack.Services, isPromoted)
}

// namesImage reports whether an image of a stack file is the image of a service, which may also be pinned to a digest.
func namesImage(written, running string) bool {
	writtenName, writtenDigest, _ := strings.Cut(written, "@")
	runningName, runningDigest, _ := strings.Cut(running, "@")
	return imagerefs.Key(writtenName) == imagerefs.Key(runningName) && (writtenDigest == "" || writtenDigest == runningDigest)
}

// keepImage copies the pinned image and its platforms from the current spec, if the stack file still names
// the same image.
func keepImage(spec *swarm.ServiceSpec, had swarm.ServiceSpec) {
	if !sameImage(*spec, had) {
		return
	}
	spec.TaskTemplate.ContainerSpec.Image = had.TaskTemplate.ContainerSpec.Image
	if had.TaskTemplate.Placement != nil {
		spec.TaskTemplate.Placement.Platforms = had.TaskTemplate.Placement.Platforms
	}
}

// migratesForFollower reports whether an automatic update has given a job the later version that another service of the
// stack keeps. The job must keep it, too, or a deployment would run the migration of the file's older version.
func (p *planner) migratesForFollower(job, had swarm.ServiceSpec) bool {
	return api.Job(job.Mode) && sameImage(job, had) && slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool {
		followed, isKept := api.KeepFollowed(s.Spec, p.result.lastSpec(s.Spec.Name, p.had[s.Spec.Name]))
		return isKept && s.Spec.Name != job.Name && sameImage(s.Spec, job) && followed.TaskTemplate.ContainerSpec.Image == had.TaskTemplate.ContainerSpec.Image
	})
}

package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/specs"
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
// the registry does not respond, no task is replaced. The deployment is then refused if a registry has resolved the tag before.
func (p *planner) image(service *compose.Service, had swarm.ServiceSpec, auth string) (warnings []string) {
	spec, mode := &service.Spec, p.resolveMode(*service)
	// An image that shoal built is in no registry, and its tag always refers to the same image.
	if image := spec.TaskTemplate.ContainerSpec.Image; api.IsBuilt(image) {
		// The label alone does not show which image the service has, because "service update --image" leaves the label as it is.
		if current := had.TaskTemplate.ContainerSpec; current != nil && strings.Split(current.Image, "@")[0] == image {
			KeepImage(spec, had)
		}
		return nil
	}
	if p.migratesForFollower(*spec, had) {
		KeepImage(spec, had)
		return nil
	}
	if followed, kept := api.KeepFollowed(*spec, had); kept {
		KeepImage(spec, had)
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
	if !unchanged && SameImage(*spec, had) && spec.TaskTemplate.ContainerSpec.Image != had.TaskTemplate.ContainerSpec.Image {
		p.result.Warnings = append(p.result.Warnings, fmt.Sprintf("service %s returns from image %s to image %s of the Compose file",
			spec.Name, had.TaskTemplate.ContainerSpec.Image, spec.Labels[compose.LabelImage]))
	}
	isRetry := p.RetryImages && len(p.rolledBack[spec.Name]) > 0
	if mode == ResolveAlways || mode == ResolveChanged && (!unchanged || isRetry) {
		current := ""
		if unchanged {
			current = had.TaskTemplate.ContainerSpec.Image
		}
		found := p.lookUp(spec, current)
		if found.Failure == "" && unchanged && p.isOnlyNewIndex(*spec, current, found.Image, auth) {
			KeepImage(spec, had)
			return nil
		}
		if found.Failure == "" || !unchanged {
			found.Pin(&spec.TaskTemplate)
			return found.Warnings
		}
		// An image without a digest may be in no registry at all. But an expired login hides every new image until it is renewed.
		switch {
		case p.RequireRegistry: // lookUp has refused the deployment if it needs the registry.
		case IsFromRegistry(current) && !HasDigest(ImageOf(spec)):
			p.refuseService(spec.Name, "cannot look up image %s in its registry: %s; try again, or keep the current image with %s",
				found.Image, found.Failure, p.howToKeepImage(*service))
		case HasDigest(current) || !NamesImage(spec.Labels[compose.LabelImage], current) || found.IsLoginExpired:
			p.result.Warnings = append(p.result.Warnings, fmt.Sprintf("service %s keeps its current image: cannot look up image %s in its registry: %s",
				spec.Name, found.Image, found.Failure))
		}
	}
	if unchanged {
		KeepImage(spec, had)
		// Docker Compose replaces a container whose image was built again under the same name, without asking a registry.
		asCompose := mode == ResolveChanged && p.stack.Semantics == compose.ComposeSemantics
		if mode == ResolveNever || asCompose && !HasDigest(spec.TaskTemplate.ContainerSpec.Image) {
			p.pinRebuilt(spec.TaskTemplate.ContainerSpec)
		}
	}
	return nil
}

// howToKeepImage returns the setting with which a deployment does not ask for the newest image of a service.
func (p *planner) howToKeepImage(s compose.Service) string {
	switch {
	case s.Pull == compose.PullAlways:
		return `"pull_policy: missing"`
	case p.ResolveImage == ResolveAlways:
		return "--resolve-image changed"
	}
	return "a deployment without --retry-images"
}

// pinRebuilt pins the digest of an image that was rebuilt on the nodes under the same name. It asks
// only once per image, because each answer reads all services of the cluster.
func (p *planner) pinRebuilt(container *swarm.ContainerSpec) {
	image := container.Image
	if _, isKnown := p.rebuilt[image]; !isKnown {
		p.rebuilt[image] = p.checks.RebuiltDigest(image)
	}
	if digest := p.rebuilt[image]; digest != "" {
		container.Image += "@" + digest
	}
}

// SameImage reports whether the stack file names the same image as in the last deployment.
func SameImage(spec, had swarm.ServiceSpec) bool {
	return spec.Labels[compose.LabelImage] == had.Labels[compose.LabelImage] && had.TaskTemplate.ContainerSpec != nil
}

// hasFileImage reports whether a service counts as having the image of the stack file. Swarm compares only with the last
// deployment. Docker Compose also returns to the file's image after someone has given the service another one, unless
// the file itself asks for that: with automatic image updates, or with a canary that was promoted.
func (p *planner) hasFileImage(spec, had swarm.ServiceSpec) bool {
	if !SameImage(spec, had) {
		return false
	}
	if p.stack.Semantics != compose.ComposeSemantics || spec.Labels[api.FollowLabel] != "" {
		return true
	}
	running := had.TaskTemplate.ContainerSpec.Image
	isPromoted := func(s compose.Service) bool {
		return IsCanary(&s) && s.Spec.Labels[api.CanaryOfLabel] == spec.Name && NamesImage(s.Spec.Labels[compose.LabelImage], running)
	}
	return NamesImage(spec.Labels[compose.LabelImage], running) || slices.ContainsFunc(p.stack.Services, isPromoted)
}

// NamesImage reports whether an image of a stack file is the image of a service, which may also be pinned to a digest.
func NamesImage(written, running string) bool {
	writtenName, writtenDigest, _ := strings.Cut(written, "@")
	runningName, runningDigest, _ := strings.Cut(running, "@")
	return imagerefs.Key(writtenName) == imagerefs.Key(runningName) && (writtenDigest == "" || writtenDigest == runningDigest)
}

// KeepImage copies the pinned image and its platforms from the current spec, if the stack file still names
// the same image.
func KeepImage(spec *swarm.ServiceSpec, had swarm.ServiceSpec) {
	if !SameImage(*spec, had) {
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
	return api.Job(job.Mode) && SameImage(job, had) && slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool {
		followed, isKept := api.KeepFollowed(s.Spec, p.result.lastSpec(s.Spec.Name, p.had[s.Spec.Name]))
		return isKept && s.Spec.Name != job.Name && SameImage(s.Spec, job) && followed.TaskTemplate.ContainerSpec.Image == had.TaskTemplate.ContainerSpec.Image
	})
}

// HasDigest reports whether an image is pinned to a digest.
func HasDigest(image string) bool { return strings.Contains(image, "@") }

// IsFromRegistry reports whether an image is pinned to a digest that a registry has given it.
func IsFromRegistry(image string) bool {
	_, isFromNodes := specs.CutRebuilt(image)
	return HasDigest(image) && !isFromNodes
}

// ImageOf returns the image of a service.
func ImageOf(spec *swarm.ServiceSpec) string { return spec.TaskTemplate.ContainerSpec.Image }

// PlannedTag stands for the tag of an image that a deployment would build.
const PlannedTag = ":" + api.PlannedBuildTag

package planner

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// Lookup is the answer of a registry about an image.
type Lookup struct {
	// Image has the digest, unless the lookup has failed.
	Image     string
	Platforms []swarm.Platform `json:",omitempty"`
	// Warnings are for a service that gets this image.
	Warnings []string `json:",omitempty"`

	// Failure says why the lookup has failed, or is empty.
	Failure        string `json:",omitempty"`
	IsLoginExpired bool   `json:",omitempty"`
	// IsMissing and IsOnlyOnNodes are set if the registry has no such image, depending on whether a node has it.
	IsMissing     bool `json:",omitempty"`
	IsOnlyOnNodes bool `json:",omitempty"`
}

// Pin gives a task the image and its platforms.
func (l Lookup) Pin(task *swarm.TaskSpec) {
	task.ContainerSpec.Image = l.Image
	if len(l.Platforms) == 0 {
		return
	}
	if task.Placement == nil {
		task.Placement = &swarm.Placement{}
	}
	task.Placement.Platforms = slices.Clone(l.Platforms)
}

// lookUp returns the registry's answer about the image of a service, or adds the image to the lookups that the plan needs.
// All services with the same tag get the same digest, even if the tag moves during the deployment. current is the image
// that the service has under that tag, or "". With RequireRegistry, a failure refuses the deployment.
func (p *planner) lookUp(spec *swarm.ServiceSpec, current string) Lookup {
	image := ImageOf(spec)
	found, ok := p.Lookups[image]
	if !ok {
		if !slices.Contains(p.result.Lookups, image) {
			p.result.Lookups = append(p.result.Lookups, image)
		}
		return Lookup{Image: image, Failure: "the registry was not asked yet"}
	}
	needsNoRegistry := HasDigest(image) || found.IsOnlyOnNodes && !HasDigest(current)
	if p.RequireRegistry && found.Failure != "" && !needsNoRegistry {
		p.refuseService(spec.Name, "cannot look up image %s in its registry: %s; try again, or deploy without --pull always", image, found.Failure)
	}
	found.Warnings = slices.Clone(found.Warnings)
	return found
}

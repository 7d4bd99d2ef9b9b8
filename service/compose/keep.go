package compose

import (
	"fmt"
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// Keep copies settings that were made outside the Compose file from a service's current spec to its new spec:
//   - the number of replicas, unless the Compose file sets it
//   - the counter of forced updates, unless the caller has raised it
//   - the digests of mounted images and of the images of lifecycle hooks
//   - the volumes that managers keep for the VOLUME paths of the image
//   - the labels that managers add to a service that has Traefik labels, or asks for a domain
//
// The returned note tells the user if the kept number of replicas differs from the default.
func Keep(next, had swarm.ServiceSpec) (_ swarm.ServiceSpec, note string) {
	next.TaskTemplate.ForceUpdate = max(next.TaskTemplate.ForceUpdate, had.TaskTemplate.ForceUpdate)
	next.TaskTemplate.ContainerSpec = api.KeepMountedImages(next.TaskTemplate.ContainerSpec, had.TaskTemplate.ContainerSpec)
	next = api.WithKeptVolumes(next, had)
	next.Labels = api.KeepHookImages(next.Labels, had.Labels)
	if next.Labels[api.HTTPLabel] == "" && had.Labels[api.HTTPLabel] == api.HTTPTraefik && api.ForTraefik(next.Labels) {
		next.Labels = maps.Clone(next.Labels)
		next.Labels[api.HTTPLabel] = api.HTTPTraefik
	}
	if domain := had.Labels[api.AutoDomainLabel]; domain != "" && next.Labels[api.AutoDomainLabel] == "" && api.AsksForDomain(next.Labels) {
		next.Labels = maps.Clone(next.Labels)
		next.Labels[api.AutoDomainLabel] = domain
	}
	if next.Labels[api.AutoscaleLabel] != "" {
		return keepScaled(next, had)
	}
	var stays *uint64
	if m, was := next.Mode.Replicated, had.Mode.Replicated; m != nil && m.Replicas == nil && was != nil {
		next.Mode.Replicated = &swarm.ReplicatedService{Replicas: was.Replicas}
		stays = was.Replicas
	}
	if m, was := next.Mode.ReplicatedJob, had.Mode.ReplicatedJob; m != nil && m.MaxConcurrent == nil && m.TotalCompletions == nil && was != nil {
		job := *was
		next.Mode.ReplicatedJob = &job
		stays = was.TotalCompletions
	}
	if stays != nil && *stays != 1 && next.Labels[api.SidecarOfLabel] == "" { // A sidecar is scaled with its owner.
		note = fmt.Sprintf("keeping the current %d replicas: the Compose file does not set deploy.replicas", *stays)
	}
	return next, note
}

// keepScaled copies the current number of replicas to the new spec of an autoscaled service, because the
// Compose file gives only the initial number. The manager does the same for updates from other clients.
func keepScaled(next, had swarm.ServiceSpec) (_ swarm.ServiceSpec, note string) {
	given := next.Mode.Replicated
	next = autoscale.Keep(next, &had, time.Now())
	if given == nil {
		return next, ""
	}
	n := api.Replicas(next.Mode)
	if given.Replicas != nil && *given.Replicas != uint64(n) {
		note = fmt.Sprintf("the service has %d replicas: it is autoscaled by %s=%s, and the value %d in the Compose file is only "+
			"the initial number", n, api.AutoscaleLabel, next.Labels[api.AutoscaleLabel], *given.Replicas)
	}
	return next, note
}

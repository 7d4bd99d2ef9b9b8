package stack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/compose"
	"shoal/cli/registry"
	"shoal/cli/service"
	"shoal/internal/api"
	"shoal/service/autoscale"
)

// applied is the result of applying one service.
type applied struct {
	id      string
	changed bool
	before  *swarm.UpdateStatus
}

// apply creates a service, or updates it if it differs from the file.
func (d *deployment) apply(ctx context.Context, svc compose.Service) (applied, error) {
	spec := svc.Spec
	image := spec.TaskTemplate.ContainerSpec.Image
	var auth string
	if d.auth && !api.IsBuilt(image) {
		var err error
		if auth, err = registry.Auth(ctx, image); err != nil {
			return applied{}, err
		}
	}
	had, exists := d.had[spec.Name]
	if !exists {
		fmt.Fprintln(d.Out, "Creating service", spec.Name)
		var unpinned []string
		if d.resolve != "never" && !api.IsBuilt(image) {
			unpinned = service.PinImage(ctx, d.CLI, &spec.TaskTemplate, auth)
		}
		made, err := d.Client.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{EncodedRegistryAuth: auth})
		if d.Wrote(err) != nil {
			return applied{}, fmt.Errorf("failed to create service %s: %w", spec.Name, err)
		}
		d.Warn(append(unpinned, made.Warnings...))
		return applied{id: made.ID, changed: true}, nil
	}

	warnings := d.image(ctx, &spec, had.Spec, auth)
	options := swarm.ServiceUpdateOptions{EncodedRegistryAuth: auth}
	if !d.auth {
		// Keep using the credentials stored with the current spec.
		options.RegistryAuthFrom = swarm.RegistryAuthFromSpec
	}
	var out applied
	var told string
	_, nothing, err := service.Change(ctx, d.CLI, had.ID, &options, func(now *swarm.Service) (string, error) {
		planned := autoscale.Keep(had.Spec, &now.Spec, time.Now()) // a step of the autoscaler outdates no plan
		if d.conditional && len(compose.Differences(planned, now.Spec)) > 0 {
			return "", errors.New("somebody else has changed it; look at \"shoal stack plan\" again")
		}
		next, note := compose.Keep(spec, now.Spec)
		out = applied{id: now.ID, before: now.UpdateStatus, changed: len(compose.Differences(now.Spec, next)) > 0 || api.BeforeStuck(now.UpdateStatus)}
		text := fmt.Sprintf("Updating service %s (id: %s)", spec.Name, now.ID)
		same := !out.changed
		if u := now.UpdateStatus; same && u != nil && u.State == swarm.UpdateStateUpdating {
			out.changed, out.before = true, nil // an earlier deployment began it, but its result is that of this one
		}
		if same && !d.auth {
			return text + ": nothing to change", nil
		}
		if now.Spec = next; told != text {
			told = text
			fmt.Fprintln(d.Out, text)
			if note != "" {
				d.Warn([]string{spec.Name + ": " + note})
			}
		}
		return "", nil
	})
	if err != nil {
		return applied{}, fmt.Errorf("failed to update service %s: %w", spec.Name, err)
	}
	if nothing != "" {
		fmt.Fprintln(d.Out, nothing)
		return out, nil
	}
	d.Warn(warnings)
	return out, nil
}

// image pins the image of an existing service. If the file still names the same image and the registry does not answer,
// the current digest stays: an unreachable registry must never cause tasks to be replaced.
func (d *deployment) image(ctx context.Context, spec *swarm.ServiceSpec, had swarm.ServiceSpec, auth string) (warnings []string) {
	if api.IsBuilt(spec.TaskTemplate.ContainerSpec.Image) { // no registry has it, and its tag never moves
		keepImage(spec, had)
		return nil
	}
	if followed, kept := api.KeepFollowed(*spec, had); kept {
		keepImage(spec, had)
		image, _, _ := strings.Cut(followed.TaskTemplate.ContainerSpec.Image, "@")
		return []string{fmt.Sprintf("image %s stays: %s=%s has led there from %s in the file", image, api.FollowLabel, spec.Labels[api.FollowLabel], spec.Labels[compose.LabelImage])}
	}
	unchanged := sameImage(*spec, had)
	if d.resolve == "always" || d.resolve == "changed" && !unchanged {
		warnings = service.PinImage(ctx, d.CLI, &spec.TaskTemplate, auth)
		if len(warnings) == 0 || !unchanged {
			return warnings
		}
	}
	if unchanged {
		keepImage(spec, had)
		if d.resolve == "never" {
			service.PinRebuilt(ctx, d.CLI, spec.TaskTemplate.ContainerSpec)
		}
		return nil
	}
	return warnings
}

// sameImage reports whether the file names the same image as at the last deployment.
func sameImage(spec, had swarm.ServiceSpec) bool {
	return spec.Labels[compose.LabelImage] == had.Labels[compose.LabelImage] && had.TaskTemplate.ContainerSpec != nil
}

// keepImage copies the pinned image and its platforms from the current spec, if the file names the same image.
func keepImage(spec *swarm.ServiceSpec, had swarm.ServiceSpec) {
	if !sameImage(*spec, had) {
		return
	}
	spec.TaskTemplate.ContainerSpec.Image = had.TaskTemplate.ContainerSpec.Image
	if had.TaskTemplate.Placement != nil {
		spec.TaskTemplate.Placement.Platforms = had.TaskTemplate.Placement.Platforms
	}
}

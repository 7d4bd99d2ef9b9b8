package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/rolledback"
)

// rolledBackAction is what a deployment does if a service would get an image that it was rolled back from.
type rolledBackAction int

const (
	// retryImage deploys the image again.
	retryImage rolledBackAction = iota
	// keepCurrentImage deploys the service with the image that it runs.
	keepCurrentImage
	// refuseImage refuses a deployment from git. The current image is no substitute, because the stack file names
	// another tag, or has settings that were written for the rolled-back image.
	refuseImage
)

// repeatedImage describes an unattended deployment that would give a service an image that it was rolled back from.
type repeatedImage struct {
	// sameTag is set if the stack file names the tag that the service runs.
	sameTag bool
	// failedWithSettings is set if the update that was rolled back had changed more than the tasks' image.
	failedWithSettings bool
	// newSettings is set if the tasks get other settings than those that the image has failed with.
	newSettings bool
}

func (r repeatedImage) action() rolledBackAction {
	onlyDigestFailed := r.sameTag && !r.failedWithSettings
	switch {
	// Commits change a service for many reasons, and must not fail because a broken image was pushed to its tag.
	case onlyDigestFailed:
		return keepCurrentImage
	case r.newSettings:
		return retryImage
	}
	return refuseImage
}

// avoidRolledBack prevents an unattended deployment from giving a service an image that the service was rolled back from.
// It returns a note for the plan if the service keeps its current image instead. A person or a CI job that repeats a
// deployment asks for a new attempt, for example after fixing the database.
func (p *planner) avoidRolledBack(op Operation) (notes []string) {
	spec := &op.Service.Spec
	image := rolledback.Image(spec)
	if p.RetryImages || !p.Unattended || !slices.Contains(p.rolledBack[op.Name], image) {
		return nil
	}
	howToRetry := fmt.Sprintf(`to try it again, run "shoal service update --image %s %s"`, image, op.Name)
	switch p.describeRepeat(*spec, op.Had).action() {
	case keepCurrentImage:
		KeepImage(spec, op.Had.Spec)
		note := fmt.Sprintf("service %s keeps its current image, not the newest: image %s was rolled back; %s", op.Name, image, howToRetry)
		p.result.Warnings = append(p.result.Warnings, note)
		return []string{note}
	case refuseImage:
		p.refuseService(op.Name, "the same update to image %s was rolled back, so it is not tried again: push a new image or change the service; %s",
			image, howToRetry)
	}
	return nil
}

// describeRepeat compares the spec that would repeat a rolled-back image with the service's current and failed specs.
func (p *planner) describeRepeat(spec swarm.ServiceSpec, had swarm.Service) repeatedImage {
	repeat := repeatedImage{sameTag: p.hasFileImage(spec, had.Spec)}
	// The failed spec is known only until the service's next update. After that, the current spec stands for it.
	failed := had.Spec
	if had.PreviousSpec != nil && rolledback.Image(had.PreviousSpec) == rolledback.Image(&spec) {
		failed = *had.PreviousSpec
		repeat.failedWithSettings = taskSettingsDiffer(had.Spec, failed)
	}
	spec, _ = p.result.IDs.Insert(spec)
	spec, _ = compose.Keep(spec, failed)
	repeat.newSettings = taskSettingsDiffer(failed, spec) || p.usesNewVersion(spec)
	return repeat
}

// taskSettingsDiffer reports whether the tasks of two specs differ in more than their image.
func taskSettingsDiffer(a, b swarm.ServiceSpec) bool {
	return slices.ContainsFunc(compose.Differences(a, b), func(d compose.Difference) bool {
		return d.Replaces() && !strings.HasSuffix(d.Field, "ContainerSpec.Image")
	})
}

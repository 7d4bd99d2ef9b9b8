package serviceapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// A service of a stack gets a new image from a registry through a deployment, so that the stack's migration jobs run
// first, its dependencies are respected, and a failure is reverted as a whole.

// needsDeployment reports whether an automatic image update of a service is submitted as a deployment.
func needsDeployment(c *control.Control, s *api.Service) bool {
	stack := s.Spec.Labels[api.StackLabel]
	return stack != "" && releases.Last(c.View(), stack) != nil
}

// submitImages submits the deployment of new images, given by the names of a stack's services. It returns an error if
// the cluster would refuse one of the updates.
func submitImages(ctx context.Context, by *control.Control, stack, source string, images map[string]string) error {
	v := by.View()
	after := releases.Dependencies(v, stack)
	images = withMigrations(v, after, images)
	var changes []*change
	for _, name := range slices.Sorted(maps.Keys(images)) {
		if s, ok := v.Services.One(store.ByName, name); ok {
			changes = append(changes, imageChange(s, images[name], nil))
			changes[len(changes)-1].anyVersion = true
		}
	}
	var refused error
	for i, err := range dryRunChanges(ctx, by, changes).refused {
		if err != nil {
			refused = errors.Join(refused, fmt.Errorf("service %s: %w", changes[i].Spec.Name, err))
		}
	}
	if refused != nil {
		return refused
	}
	request := api.DeploymentRequest{ID: api.NewID(), Source: source, Images: images, After: dependenciesAmong(after, images)}
	request.Options.Unattended = true
	if last := deployments.Last(v, stack); last != nil {
		request.Options.Rollback = last.Rollback
	}
	_, err := by.SubmitDeployment(ctx, stack, request)
	return err
}

// withMigrations adds the jobs that the updated services depend on, if these jobs run the same image.
func withMigrations(v *store.View, after map[string][]api.Dependency, images map[string]string) map[string]string {
	all := maps.Clone(images)
	for name, image := range images {
		s, ok := v.Services.One(store.ByName, name)
		if !ok {
			continue
		}
		for _, needed := range releases.Needs(after, name) {
			job, ok := v.Services.One(store.ByName, needed)
			if ok && all[needed] == "" && api.Job(job.Spec.Mode) && job.Schedule == nil && !job.Settings().Stopped && runsSameTag(job, s) {
				all[needed] = image
			}
		}
	}
	return all
}

// runsSameTag reports whether two services run the same tag, or have got the same image from their stack file.
func runsSameTag(a, b *api.Service) bool {
	tagOf := func(s *api.Service) string {
		name, _, _ := strings.Cut(specs.ImageOf(&s.Spec), "@")
		return name
	}
	inFile := a.Spec.Labels[api.StackImageLabel]
	if strings.Contains(inFile, "@") {
		return false // The stack file pins the image.
	}
	return sameImage(tagOf(a), tagOf(b)) || inFile != "" && inFile == b.Spec.Labels[api.StackImageLabel]
}

// dependenciesAmong returns the dependencies between the services that get new images, including those through a
// service that does not change.
func dependenciesAmong(after map[string][]api.Dependency, images map[string]string) map[string][]api.Dependency {
	among := map[string][]api.Dependency{}
	for name := range images {
		visited := []string{name}
		for i := 0; i < len(visited); i++ {
			for _, d := range after[visited[i]] {
				switch {
				case images[d.Service] != "" && !slices.Contains(among[name], d):
					among[name] = append(among[name], d)
				case images[d.Service] == "" && !slices.Contains(visited, d.Service):
					visited = append(visited, d.Service)
				}
			}
		}
	}
	return among
}

// fellowFollowers returns a new image for a service, and for the other services of its stack that would get that image
// at their next check. Updating them together lets one wait for the pre-update command of another.
func fellowFollowers(v *store.View, s *api.Service, image string) map[string]string {
	images := map[string]string{s.Spec.Name: image}
	for other := range v.Services.By(store.ByStack, s.Spec.Labels[api.StackLabel]) {
		follows := other.Spec.Labels[api.FollowLabel] == s.Spec.Labels[api.FollowLabel] && mayFollow(v, other)
		isSame := sameImage(specs.ImageOf(&other.Spec), specs.ImageOf(&s.Spec)) && sameRequester(other.Requester, s.Requester)
		if follows && isSame && !slices.Contains(avoidedImages(v, other), image) {
			images[other.Spec.Name] = image
		}
	}
	return images
}

func sameRequester(a, b *api.Requester) bool {
	return a != nil && b != nil && a.Means == b.Means && a.Issuer == b.Issuer && a.ID == b.ID
}

// avoidedImages returns the images that a service does not get from an automatic update, because they have failed before.
// If a migration has failed, only the deployment shows that: the service itself never got the image.
func avoidedImages(v *store.View, s *api.Service) []string {
	avoided := slices.Concat(skippedImages(s), s.RolledBackImages)
	for _, d := range deployments.Of(v, s.Spec.Labels[api.StackLabel]) {
		if image := d.Images[s.Spec.Name]; image != "" && d.Status.HasFailed() && !sameImage(image, specs.ImageOf(&s.Spec)) {
			avoided = append(avoided, image)
		}
	}
	return avoided
}

// hasJustFailed reports whether the last deployment of a service's stack has failed to give the service an image.
func hasJustFailed(v *store.View, s *api.Service, image string) bool {
	last := deployments.Last(v, s.Spec.Labels[api.StackLabel])
	return last != nil && last.Status.HasFailed() && last.Images[s.Spec.Name] == image
}

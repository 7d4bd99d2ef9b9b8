package crashes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// describeReleases describes what the history of each stack means for the operator: the releases that have worked, whether
// the last release is among them, and where a rollback would return to. It leaves out numbers and failed releases, because
// an interrupted deployment and its repetition can be two releases.
func describeReleases(r *play.Run, view *store.View) (items []string) {
	for _, stack := range releases.Stacks(view) {
		history := releases.Of(view, stack)
		if len(history) == 0 {
			continue
		}
		var worked []string
		for _, release := range history {
			if release.Worked() {
				worked = append(worked, describeRelease(view, release))
			}
		}
		last := history[len(history)-1]
		items = append(items,
			fmt.Sprintf("%s has worked with %s", stack, strings.Join(worked, ", then ")),
			fmt.Sprintf("%s: the last release has worked=%t open=%t", stack, last.Worked(), last.Result == api.ReleaseDeploying),
			fmt.Sprintf("%s would roll back to %s", stack, describeRollback(r, stack)),
		)
	}
	return items
}

func describeRelease(view *store.View, release *api.StoredRelease) string {
	state, err := releases.StateOf(view, release)
	world.Must(err)
	var services []string
	for _, s := range state.Services {
		services = append(services, summarize(s.Spec, s.After))
	}
	return fmt.Sprint(services)
}

func describeRollback(r *play.Run, stack string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	plan, err := client.NewUnix(r.Leader().Socket).PlanStackRollback(ctx, stack, endpoint.StackRollbackParams{To: "0"})
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return fmt.Sprint("nothing, with status ", refusal.Status) // The message depends on the number of failed releases.
	}
	if err != nil {
		return err.Error()
	}
	var services []string
	for _, s := range plan.Services {
		services = append(services, summarize(s.Spec, s.After))
	}
	slices.Sort(services)
	return fmt.Sprint(services)
}

// summarize returns the name, the image and the dependencies of a service in a release.
func summarize(spec swarm.ServiceSpec, after []api.Dependency) string {
	image, _, _ := strings.Cut(spec.TaskTemplate.ContainerSpec.Image, "@")
	text := spec.Name + "=" + path.Base(image)
	for _, dependency := range after {
		text += ">" + dependency.Service
	}
	return text
}

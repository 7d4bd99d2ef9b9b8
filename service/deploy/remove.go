package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// ErrNothingFound is the error of Remove for a stack that does not exist.
var ErrNothingFound = errors.New("nothing found in stack")

// ErrNotAllRemoved is the error of Remove if some objects remain. RemovalFailed events have the reasons.
var ErrNotAllRemoved = errors.New("failed to remove some resources from stack")

// Remove removes a stack's services, secrets, configs, networks and release history, and stops deploying it from git.
// Volumes stay, unless the stack is a preview environment. It removes a service only after the services that depend on it
// have exited, but does not wait for the last tasks: see WaitRemoved.
func (d Deployer) Remove(ctx context.Context, stack string) error {
	return d.remove(ctx, stack, false)
}

func (d Deployer) remove(ctx context.Context, stack string, keepsReleases bool) error {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, Options{})
	if err != nil {
		return err
	}
	if err := run.checkRemoval(ctx); err != nil {
		return err
	}
	followed, err := run.unfollow(ctx) // Stop deploying from git first, or the next commit would recreate the stack.
	if err != nil {
		return err
	}
	run.takeNumber(ctx, api.ReleaseRemoving)
	objects, err := run.stackObjects(ctx)
	if err != nil {
		return err
	}
	var releases endpoint.ReleasesKept
	if !keepsReleases {
		releases.After = run.orderOfRemoval(ctx, objects)
	} else if releases, err = keepReleases(ctx, run.cluster, stack, nil); err != nil {
		return err
	}
	err = run.removeDependentsFirst(ctx, objects, releases.After)
	if errors.Is(err, errStillStopping) {
		return fmt.Errorf(`%w: repeat the command, or start the others with "up"`, err)
	}
	hadRemains := false
	if releases.Kept {
		_, _ = keepReleases(ctx, run.cluster, stack, nil) // If the request fails, the leader deletes the deployments later.
	} else {
		hadRemains = run.forget(ctx)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: %s", ErrNotAllRemoved, stack)
	case len(objects) == 0 && !hadRemains && !followed:
		return api.WithReason(fmt.Errorf("%w: %s", ErrNothingFound, stack), api.NotFound(api.KindStack, stack))
	}
	return nil
}

// RemoveInOrder calls remove for each object of a stack: services first, then the secrets, configs and
// networks that the services use. It continues after an error, and returns all errors. An object that no
// longer exists does not count as an error.
//
// The leader also uses this function when it removes an expired preview environment.
func RemoveInOrder(objects []api.StackObject, remove func(api.StackObject) error) error {
	kinds := []api.Kind{api.KindService, api.KindSecret, api.KindConfig, api.KindNetwork}
	compare := func(a, b api.StackObject) int {
		return cmp.Or(cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind)), strings.Compare(a.Name, b.Name))
	}
	var failed []error
	for _, o := range slices.SortedFunc(slices.Values(objects), compare) {
		if err := remove(o); !errdefs.IsNotFound(err) {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// removeAll removes objects through the API, and reports each as an event.
func (d *deployment) removeAll(ctx context.Context, objects []api.StackObject) error {
	removers := map[api.Kind]func(ctx context.Context, id string) error{
		api.KindService: d.docker.ServiceRemove,
		api.KindSecret:  d.docker.SecretRemove,
		api.KindConfig:  d.docker.ConfigRemove,
		api.KindNetwork: d.removeNetwork,
	}
	return RemoveInOrder(objects, func(o api.StackObject) error {
		d.emit(events.Writing{Verb: planner.VerbRemove, StackObject: o})
		err := removers[o.Kind](ctx, o.ID)
		if err != nil && !errdefs.IsNotFound(err) {
			d.emit(events.RemovalFailed{Object: o, Reason: d.explain(err)})
		}
		return err
	})
}

// stackObjects lists the objects that have the stack's label.
func (d *deployment) stackObjects(ctx context.Context) (objects []api.StackObject, err error) {
	ofStack := observe.StackFilter(d.stack.Name)
	services, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack})
	if err != nil {
		return nil, err
	}
	for _, o := range services {
		objects = append(objects, api.StackObject{Kind: api.KindService, Name: o.Spec.Name, ID: o.ID})
	}
	networks, err := d.docker.NetworkList(ctx, network.ListOptions{Filters: ofStack})
	if err != nil {
		return nil, err
	}
	for _, o := range networks {
		objects = append(objects, api.StackObject{Kind: api.KindNetwork, Name: o.Name, ID: o.ID})
	}
	secrets, err := d.docker.SecretList(ctx, swarm.SecretListOptions{Filters: ofStack})
	if err != nil {
		return nil, err
	}
	for _, o := range secrets {
		objects = append(objects, api.StackObject{Kind: api.KindSecret, Name: o.Spec.Name, ID: o.ID})
	}
	configs, err := d.docker.ConfigList(ctx, swarm.ConfigListOptions{Filters: ofStack})
	if err != nil {
		return nil, err
	}
	for _, o := range configs {
		objects = append(objects, api.StackObject{Kind: api.KindConfig, Name: o.Spec.Name, ID: o.ID})
	}
	return objects, nil
}

// unfollow stops deploying a stack from git, and reports whether the stack was deployed from git.
func (d *deployment) unfollow(ctx context.Context) (bool, error) {
	// Check before deleting, so that a user who is only allowed to remove services can still remove a stack
	// that is not deployed from git.
	g, err := d.cluster.GitStack(ctx, d.stack.Name)
	if err == nil {
		err = d.cluster.RemoveGitStack(ctx, d.stack.Name)
	}
	for _, b := range g.Branches {
		if err == nil && b.Problem == "" {
			d.warn(fmt.Sprintf(`the preview of branch %s stays until it expires: to remove it now, run "shoal stack rm %s"`, b.Name, b.Stack))
		}
	}
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// forget asks the managers to delete the remaining data of a stack whose services were removed: the release
// history and, for a preview environment, its remaining resources. It reports whether the stack is a preview or was down.
// If the request fails, the leader does the same cleanup later.
func (d *deployment) forget(ctx context.Context) bool {
	answer, err := d.cluster.ForgetStack(ctx, d.stack.Name)
	if err == nil && answer.Preview {
		d.emit(PreviewRemoved{Stack: d.stack.Name})
	}
	if answer.WasDown {
		d.emit(events.Notice{Text: "Removing the releases and restore points of stack " + d.stack.Name})
	}
	return answer.Preview || answer.WasDown
}

// networkPatience is the timeout for waiting until the tasks of removed services have left their network.
const networkPatience = 30 * time.Second

// removeNetwork removes a network once the stopping tasks have left it.
func (d *deployment) removeNetwork(ctx context.Context, id string) error {
	giveUp := time.Now().Add(networkPatience)
	for {
		err := d.docker.NetworkRemove(ctx, id)
		reason := api.ReasonOf(err)
		if reason.Code != api.ReasonNetworkInUse || reason.Kind != api.KindTask || time.Now().After(giveUp) {
			return err
		}
		if !notify.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// WaitRemoved waits until all tasks of a removed stack have ended.
func (d Deployer) WaitRemoved(ctx context.Context, stack string) error {
	for {
		tasks, err := patientClient{d.Cluster}.TasksWithReasons(ctx, observe.StackFilter(stack))
		if err != nil || !slices.ContainsFunc(tasks, func(t api.TaskWithReason) bool { return !api.Terminal(t.Status.State) }) {
			return err
		}
		if !notify.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

const (
	// pollInterval is short enough for a fluid display, and long enough not to load the managers.
	pollInterval = 100 * time.Millisecond
	// unreachableTimeout is how long the daemon may be unreachable, for example while it restarts.
	unreachableTimeout = 15 * time.Second
)

func (d *deployment) stops() observe.Stops {
	wait := func(ctx context.Context) error {
		notify.Sleep(ctx, pollInterval)
		return ctx.Err()
	}
	return observe.Stops{Stack: d.stack.Name, Services: patientClient{d.cluster}, Nodes: d.docker, Wait: wait}
}

// patientClient repeats a request for tasks while the daemon is unreachable.
type patientClient struct{ *client.Client }

// TasksWithReasons implements observe.Services.
func (c patientClient) TasksWithReasons(ctx context.Context, f filters.Args) ([]api.TaskWithReason, error) {
	for began := time.Now(); ; {
		tasks, err := c.Client.TasksWithReasons(ctx, f)
		if !unreachable(err) || time.Since(began) >= unreachableTimeout || !notify.Sleep(ctx, pollInterval) {
			return tasks, err
		}
	}
}

package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/masking"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// snapshot reads what the plan for a request depends on. It shares memory with the store.
func snapshot(ctx context.Context, c *control.Control, in planner.Input, purpose planner.Purpose) (state planner.State, err error) {
	if err := readServices(c, in.Stack.Name, &state); err != nil {
		return state, err
	}
	// Without files, the networks only describe the changes, so a role that cannot list them can still roll back.
	if state.Networks, err = networkapi.List(c, filters.NewArgs()); err != nil || in.Release != nil || len(in.Images) > 0 {
		return masked(c, state), err
	}
	if err := readObjects(ctx, c, in, &state); err != nil {
		return state, err
	}
	readAddresses(c, in.Stack, &state)
	readRoutes(c, &state)
	// A caller who may not read the releases gets a plan without what they tell.
	state.Down, _ = releaseapi.DownServices(c, in.Stack.Name)
	if purpose == planner.ForDryRun {
		state.Manual, _ = releaseapi.ManualChanges(c, in.Stack.Name)
		if sources := in.Stack.Sources; sources != nil && len(sources.EnvFiles)+len(sources.Uses) > 0 {
			state.EnvChanges, state.LostValues, _ = variableapi.DryRunSources(c, in.Stack.Name, *sources, in.Client.EmptiedEnvFiles)
		}
	}
	if in.Stack.Semantics == compose.ComposeSemantics {
		isForeign := func(v api.VolumeStatus) bool { return v.Stack != in.Stack.Name }
		state.Volumes = slices.DeleteFunc(volumeapi.List(ctx, c, false), isForeign)
	}
	state = masked(c, state)
	// The plan shows only whether the files had a restriction, and only for the services that the caller sees.
	if slices.ContainsFunc(in.Stack.Services, func(s compose.Service) bool { return len(s.Restrictions) > 0 }) {
		state.EarlierFiles = compose.EarlierFilesOf(variableapi.SourcesOf(c.View(), in.Stack.Name))
	}
	return state, nil
}

// masked hides the values that the caller may not see. An exact plan would confirm guesses of them.
func masked[T any](c *control.Control, value T) T {
	if c.SeesAllValues() {
		return value
	}
	return masking.Response(value, c).(T)
}

func readServices(c *control.Control, stack string, state *planner.State) (err error) {
	if err := c.MayAnywhere(access.Read, access.Services); err != nil {
		return err
	}
	if state.Services, err = serviceapi.ListWithReasons(c, observe.StackFilter(stack), false); err != nil {
		return err
	}
	state.Observed = map[string]health.Observation{}
	for _, s := range state.Services {
		if api.Job(s.Spec.Mode) || health.MayStayExited(s.Spec) {
			tasks, err := serviceapi.TasksWithReasons(c, observe.CurrentTasks(s.ID))
			if err != nil && !errdefs.IsNotFound(err) {
				return err
			}
			state.Observed[s.ID] = health.NewObservation(s, tasks)
		}
	}
	return nil
}

// readObjects reads the secrets and configs, and compares the stack's own objects with the cluster's.
func readObjects(ctx context.Context, c *control.Control, in planner.Input, state *planner.State) (err error) {
	for _, kind := range []access.Kind{access.Networks, access.Secrets, access.Configs} {
		if err := c.MayAnywhere(access.Read, kind); err != nil {
			return err
		}
	}
	state.IsLimited = !c.Rights().All
	allSecrets, secretsErr := secrets.Secrets(c, filters.NewArgs(), false)
	for _, s := range allSecrets {
		state.Secrets = append(state.Secrets, s.Secret)
	}
	allConfigs, configsErr := secrets.Configs(c, filters.NewArgs(), false)
	for _, config := range allConfigs {
		state.Configs = append(state.Configs, config.Config)
	}
	objects, err := specs.DeepCopy(planner.NewObjects(in.Stack, in.Client, state.Networks))
	if err := cmp.Or(secretsErr, configsErr, err); err != nil {
		return err
	}
	if state.Refused = serviceapi.Refusals(c, objects); len(state.Refused) > 0 {
		return nil
	}
	state.NewVersions = map[string][]string{}
	ids := planner.NewIDs(state.Secrets, nil).Secrets
	for _, s := range in.Stack.Secrets {
		if ids[s.Name] == "" {
			continue
		}
		// The comparison would confirm a guess of the data, so it needs the right to replace the secret.
		var would endpoint.Replacement
		if err = c.MayAnywhere(access.Update, access.Secrets); err == nil {
			would, err = secrets.WouldReplace(c, api.KindSecret, ids[s.Name], planner.Operation{Secret: &s}.FileSpec())
		}
		if err != nil {
			return fmt.Errorf("secret %s: %w", s.Name, err)
		}
		if would.ID == "" {
			state.NewVersions[s.Name] = would.Services
		}
	}
	return nil
}

// readAddresses adds the addresses that are in use to the networks on which a service wants a fixed address.
func readAddresses(c *control.Control, stack *compose.Stack, state *planner.State) {
	isWanted := map[string]bool{}
	for _, s := range stack.Services {
		for _, a := range s.Spec.TaskTemplate.Networks {
			isWanted[a.Target] = isWanted[a.Target] || api.FixedAddress(a).IsValid()
		}
	}
	for i, n := range state.Networks {
		if isWanted[n.Name] {
			detailed, _ := networkapi.Get(c, n.ID, true) // A network that was just removed has no addresses.
			state.Networks[i].Services = detailed.Services
		}
	}
}

// readRoutes reads what tells whether the stack would lose a route, if it may have one.
func readRoutes(c *control.Control, state *planner.State) {
	v := c.Visible()
	for s := range v.Services.All() {
		state.Labeled = append(state.Labeled, routeapi.WithoutMark(v, s, swarm.ServiceSpec{Annotations: s.Spec.Annotations}))
	}
	hasTraefikLabels := func(s api.ServiceWithReason) bool { return api.ForTraefik(s.Spec.Labels) }
	if slices.ContainsFunc(state.Services, hasTraefikLabels) {
		state.Routes = routeapi.HTTPRoutes(c)
	}
}

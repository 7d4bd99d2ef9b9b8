package planner

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// deployed returns a cluster in which a project was deployed, and its tasks run.
func deployed(t *testing.T, file string) fakeCluster {
	c := fakeCluster{imagePaths: []string{}}
	if file == "" {
		return c
	}
	c.Observed = map[string]health.Observation{}
	stack := loadProject(t, file)
	for _, n := range stack.Networks {
		c.Networks = append(c.Networks, network.Inspect{
			ID: n.Name, Name: n.Name, Scope: "swarm", Driver: n.Options.Driver, Labels: n.Options.Labels, Attachable: n.Options.Attachable,
		})
	}
	for _, s := range stack.Secrets {
		c.Secrets = append(c.Secrets, swarm.Secret{ID: s.Name, Spec: s})
	}
	plan, err := c.dryRun(t.Context(), inputOf(t, file, api.DeploymentOptions{}, ClientInput{}))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range plan.Steps {
		if step.Spec == nil {
			continue
		}
		s := swarm.Service{ID: step.Name, Spec: *step.Spec}
		if s.Spec.EndpointSpec != nil {
			s.Endpoint.Ports = s.Spec.EndpointSpec.Ports
		}
		c.Services = append(c.Services, api.ServiceWithReason{Service: s})
		running := swarm.TaskStatus{State: swarm.TaskStateRunning}
		task := swarm.Task{ServiceID: s.ID, Slot: 1, DesiredState: running.State, Status: running}
		c.Observed[s.ID] = health.Observation{Service: s, Tasks: []swarm.Task{task}}
	}
	return c
}

// inputOf returns the input for the request of a client.
func inputOf(t *testing.T, file string, options api.DeploymentOptions, client ClientInput) Input {
	t.Helper()
	stack, err := json.Marshal(Spec{Stack: *loadProject(t, file), Client: client})
	if err != nil {
		t.Fatal(err)
	}
	in, err := InputOf("shop", &api.DeploymentRequest{ID: "deployment", Stack: stack, Options: options})
	if err != nil {
		t.Fatal(err)
	}
	return in
}

// summarize lists the problems and refusals of a plan, or else the steps that change something.
func summarize(plan api.DeploymentPlan) string {
	var parts []string
	for _, problem := range slices.Concat(plan.Problems, plan.Refusals) {
		parts = append(parts, "refuse "+problem.Name)
	}
	if len(parts) == 0 {
		for _, step := range plan.Steps {
			if Verb(step.Verb).Changes() {
				parts = append(parts, step.Verb+" "+step.Name)
			}
		}
	}
	return strings.ReplaceAll(strings.Join(parts, ", "), "shop_", "")
}

func TestDryRun(t *testing.T) {
	const (
		app     = "services: {web: {image: 'web:1', depends_on: [db]}, db: {image: 'db:1'}}"
		withKey = "{services: {web: {image: web, secrets: [key]}, db: {image: db}}, secrets: {key: {file: key}}}"
		once    = "services: {web: {image: web, restart: 'no'}}"
		renamed = "{services: {NAME: {image: db, volumes: ['data:/data']}}, volumes: {data: {}}}"
	)
	edit := strings.ReplaceAll
	for name, c := range map[string]struct {
		before, file string
		prune        bool
		// edit changes the state after the earlier deployment.
		edit func(*State)
		want string
	}{
		"first deployment":    {file: app, want: "create default, create db, create web"},
		"unchanged":           {before: app, file: app},
		"one new image":       {before: app, file: edit(app, "web:1", "web:2"), want: "update web"},
		"a new dependency":    {before: app, file: edit(app, "db:1", "db:2"), want: "update db"},
		"an orphan stays":     {before: app, file: "services: {db: {image: 'db:1'}}"},
		"an orphan is pruned": {before: app, file: "services: {db: {image: 'db:2'}}", prune: true, want: "remove web, update db"},
		"an unchanged secret": {before: withKey, file: withKey},
		"a missing secret":    {file: edit(withKey, "file: key", "external: true"), want: "refuse key"},
		"a missing network":   {file: "{services: {web: {image: web, networks: [lan]}}, networks: {lan: {external: true}}}", want: "refuse lan"},
		"a public database":   {file: "services: {db: {image: db, ports: ['5432:5432']}}", want: "refuse db"},
		"a renamed writer":    {before: edit(renamed, "NAME", "old"), file: edit(renamed, "NAME", "new"), want: "update old, create new"},
		"a pruned writer": {
			before: edit(renamed, "NAME", "old"), file: edit(renamed, "NAME", "new"), prune: true, want: "update old, create new, remove old",
		},
		"a new secret version": {
			before: withKey, file: withKey, want: "update key, update web",
			edit: func(s *State) { s.NewVersions = map[string][]string{"shop_key": {"shop_web"}} },
		},
		"a refused network": {
			file: app, want: "refuse default",
			edit: func(s *State) {
				s.Refused = []api.PlanProblem{{Kind: api.KindNetwork, Name: "shop_default", Text: "taken"}}
			},
		},
		"a network of another stack": {
			file: app, want: "refuse default",
			edit: func(s *State) { s.Networks = []network.Inspect{{ID: "id", Name: "shop_default"}} },
		},
		"an external network by its short ID": {
			file: "{services: {web: {image: web, networks: [lan]}}, networks: {lan: {external: true, name: abcdefghijkl}}}", want: "create web",
			edit: func(s *State) { s.Networks = []network.Inspect{{ID: "abcdefghijklmnop", Name: "office"}} },
		},
		"a service that has exited": {
			before: once, file: once, want: "update web",
			edit: func(s *State) {
				task := &s.Observed["shop_web"].Tasks[0]
				task.DesiredState, task.Status.State = swarm.TaskStateShutdown, swarm.TaskStateFailed
			},
		},
		"a port moves": {
			before: "services: {a: {image: a}, b: {image: b, ports: ['80:80']}}",
			file:   "services: {a: {image: a, ports: ['80:80']}, b: {image: b}}",
			want:   "update b, update a",
		},
		"a removal waits for a migration": {
			before: "services: {old: {image: old}, web: {image: 'web:1'}}",
			file:   "services: {web: {image: 'web:2', labels: {shoal.before: migrate}}}",
			prune:  true,
			want:   "update web, remove old",
		},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := deployed(t, c.before)
			if c.edit != nil {
				c.edit(&cluster.State)
			}
			unplanned := asJSON(t, cluster.State)
			in := inputOf(t, c.file, api.DeploymentOptions{Prune: c.prune}, ClientInput{})
			plan, err := cluster.dryRun(t.Context(), in)
			if got := summarize(plan); err != nil || got != c.want {
				t.Errorf("the plan is %q with the error %v, want %q", got, err, c.want)
			}
			if again, _ := cluster.dryRun(t.Context(), in); !reflect.DeepEqual(plan, again) {
				t.Errorf("the same input gives another plan:\n%+v\n%+v", plan, again)
			}
			_, err = cluster.pin(t.Context(), in)
			if isRefused := strings.HasPrefix(c.want, "refuse"); (err != nil) != isRefused {
				t.Errorf("the submission gives the error %v", err)
			}
			if asJSON(t, cluster.State) != unplanned {
				t.Error("planning has changed the state, which belongs to the store")
			}
		})
	}
}

func asJSON(t *testing.T, state State) string {
	t.Helper()
	raw, err := json.Marshal(state)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestPlanAsksOnlyForTheImagesThatItNeeds(t *testing.T) {
	cluster := deployed(t, "services: {web: {image: 'web:1'}, db: {image: 'db:1'}}")
	const file = "services: {web: {image: 'web:2'}, worker: {image: 'web:2'}, db: {image: 'db:1'}}"
	for mode, want := range map[ResolveMode][]string{ResolveAlways: {"db:1", "web:2"}, ResolveChanged: {"web:2"}, ResolveNever: nil} {
		in := inputOf(t, file, api.DeploymentOptions{}, ClientInput{ResolveImage: mode})
		if plan, err := cluster.dryRun(t.Context(), in); err != nil || !slices.Equal(plan.Lookups, want) {
			t.Errorf("%s: the plan asks for %q, with the error %v", mode, plan.Lookups, err)
		}
		if _, err := cluster.pin(t.Context(), in); errors.Is(err, errMissingLookups) != (want != nil) {
			t.Errorf("%s: a submission without the answers gives the error %v", mode, err)
		}
	}
}

func TestPinnedRequestNeedsNoClient(t *testing.T) {
	const pinned = "web:2@sha256:a"
	cluster := deployed(t, "services: {web: {image: 'web:1'}}")
	client := ClientInput{ResolveImage: ResolveAlways, Lookups: map[string]Lookup{"web:2": {Image: pinned}}}
	in := inputOf(t, "services: {web: {image: 'web:2'}}", api.DeploymentOptions{}, client)
	in.RegistryAuth = map[string]secret.Value{"web:2": secret.New("login")}
	request, err := cluster.pin(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	if in, err = InputOf("shop", &request); err != nil || in.Client.Lookups != nil {
		t.Fatalf("the stored request has %+v, with the error %v", in.Client, err)
	}
	plan, err := Make(t.Context(), in, cluster.State, cluster, ForRunning)
	if err != nil {
		t.Fatal(err)
	}
	op := plan.Operations[len(plan.Operations)-1]
	if image := ImageOf(&op.Service.Spec); op.Verb != VerbUpdate || image != pinned || op.Auth.Reveal() != "login" {
		t.Errorf("the step is to %s the service with image %s", op.Verb, image)
	}
}

func TestPinKeepsTheVolumesOfTheAcceptedPlan(t *testing.T) {
	const file = "services: {db: {image: 'db:1'}}"
	plan, err := withImagePaths("/data").dryRun(t.Context(), inputOf(t, file, api.DeploymentOptions{}, ClientInput{}))
	if err != nil {
		t.Fatal(err)
	}
	withoutRegistry := fakeCluster{}
	request, err := withoutRegistry.pin(t.Context(), inputOf(t, file, api.DeploymentOptions{}, ClientInput{ImageFacts: plan.ImageFacts}))
	if err != nil {
		t.Fatal(err)
	}
	in, err := InputOf("shop", &request)
	if err != nil {
		t.Fatal(err)
	}
	if spec := in.Stack.Services[0].Spec; !compose.MountsPath(&spec, "/data") {
		t.Errorf("the stored spec has the mounts %+v, want one at /data", spec.TaskTemplate.ContainerSpec.Mounts)
	}
}

func TestLimitsComeBeforePlanning(t *testing.T) {
	for services, want := range map[int]string{
		api.MaxPreviews + 1: "1001 services of the stack would change, but at most 1000 can change at once: deploy some of the services first",
		MaxServices + 1:     "stack shop has 5001 services, but a stack can have at most 5000",
	} {
		var spec Spec
		for i := range services {
			s := compose.Service{Key: strconv.Itoa(i), Spec: specWith("web")}
			s.Spec.Name, s.Spec.Labels = s.Key, map[string]string{api.StackLabel: "shop"}
			spec.Services = append(spec.Services, s)
		}
		stack, err := json.Marshal(spec)
		if err != nil {
			t.Fatal(err)
		}
		in, err := InputOf("shop", &api.DeploymentRequest{Stack: stack})
		if err == nil {
			_, err = fakeCluster{}.dryRun(t.Context(), in)
		}
		if !errdefs.IsInvalidArgument(err) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%d services give the error %v", services, err)
		}
	}
}

func TestPlanningEndsWithItsClient(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	in := inputOf(t, "services: {web: {image: web}}", api.DeploymentOptions{}, ClientInput{})
	if _, err := deployed(t, "").dryRun(ctx, in); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}

package planner

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// fakeCluster is a state in memory. Its dry runs accept everything.
type fakeCluster struct {
	Cluster
	services  []swarm.Service
	tasks     []swarm.Task
	networks  []network.Inspect
	secrets   []swarm.Secret
	volumes   []api.VolumeStatus
	down      []swarm.ServiceSpec
	isLimited bool
	// imagePaths are the VOLUME paths of every image. If it is nil, the request fails.
	imagePaths *endpoint.ImageVolumePaths
	// newSecretData makes every secret of a stack differ from the stored one.
	newSecretData bool
}

func withVolumes(volumes ...api.VolumeStatus) fakeCluster { return fakeCluster{volumes: volumes} }

func withImagePaths(paths ...string) fakeCluster {
	return fakeCluster{imagePaths: &endpoint.ImageVolumePaths{Known: len(paths) > 0, Paths: paths}}
}

// loadProject returns the stack of the Compose project shop.
func loadProject(t testing.TB, file string) *compose.Stack {
	t.Helper()
	in := compose.Input{Name: "shop", Semantics: compose.ComposeSemantics, Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(in.Dir, "key"), []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	project, err := compose.Load(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	stack, err := project.Stack("shop")
	if err != nil {
		t.Fatal(err)
	}
	return stack
}

// planner returns a planner for the empty project shop.
func (c fakeCluster) planner(t *testing.T) *planner {
	return c.plannerOf(t, &compose.Stack{Name: "shop", Semantics: compose.ComposeSemantics})
}

func plannerFor(t *testing.T, c fakeCluster, file string) *planner {
	return c.plannerOf(t, loadProject(t, file))
}

func (c fakeCluster) plannerOf(t *testing.T, stack *compose.Stack) *planner {
	t.Helper()
	client := ClientInput{ResolveImage: ResolveAlways, AddressUsers: stack.AddressUsers()}
	p, err := newPlanner(t.Context(), c, Input{DeploymentRequest: &api.DeploymentRequest{ID: api.NewID()}, Stack: stack, Client: client})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func specWith(image string) swarm.ServiceSpec {
	return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
}

func (c fakeCluster) ServicesWithReasons(context.Context, filters.Args) (all []api.ServiceWithReason, _ error) {
	for _, s := range c.services {
		all = append(all, api.ServiceWithReason{Service: s})
	}
	return all, nil
}

func (c fakeCluster) ServiceWithReason(_ context.Context, id string) (api.ServiceWithReason, error) {
	for _, s := range c.services {
		if s.ID == id {
			return api.ServiceWithReason{Service: s}, nil
		}
	}
	return api.ServiceWithReason{}, errdefs.ErrNotFound
}

func (c fakeCluster) TasksWithReasons(_ context.Context, f filters.Args) (all []api.TaskWithReason, _ error) {
	for _, task := range c.tasks {
		if f.ExactMatch("service", task.ServiceID) {
			all = append(all, api.TaskWithReason{Task: task})
		}
	}
	return all, nil
}

func (c fakeCluster) Networks(context.Context) ([]network.Summary, error) { return c.networks, nil }

func (c fakeCluster) Network(_ context.Context, ref string, _ bool) (network.Inspect, error) {
	for _, n := range c.networks {
		if n.ID == ref || n.Name == ref {
			return n, nil
		}
	}
	return network.Inspect{}, errdefs.ErrNotFound
}

func (c fakeCluster) Secrets(context.Context) ([]swarm.Secret, error) { return c.secrets, nil }

func (fakeCluster) Configs(context.Context) ([]swarm.Config, error) { return nil, nil }

func (c fakeCluster) Volumes(context.Context, endpoint.VolumeParams) ([]api.VolumeStatus, error) {
	return c.volumes, nil
}

func (c fakeCluster) CallerRights(context.Context) (api.Rights, error) {
	return api.Rights{All: !c.isLimited}, nil
}

func (fakeCluster) StackIndex(context.Context, string) (endpoint.Index, error) {
	return endpoint.Index{Index: 7}, nil
}

func (c fakeCluster) DownServices(context.Context, string) ([]swarm.ServiceSpec, error) {
	return c.down, nil
}

func (fakeCluster) ManualChanges(context.Context, string) ([]api.ManualChange, error) {
	return nil, nil
}

func (fakeCluster) DeployedValues(context.Context, string) (endpoint.PrivateValues, error) {
	return endpoint.PrivateValues{}, nil
}

func (fakeCluster) DryRunServices(_ context.Context, requests []api.PreviewRequest) ([]api.Preview, error) {
	return make([]api.Preview, len(requests)), nil
}

func (fakeCluster) DryRunObjects(context.Context, api.NewObjects) ([]api.Refusal, error) {
	return nil, nil
}

func (c fakeCluster) DryRunSecret(_ context.Context, id string, _ swarm.ConfigSpec) (endpoint.Replacement, error) {
	if c.newSecretData {
		return endpoint.Replacement{Services: []string{"a service"}}, nil
	}
	return endpoint.Replacement{ID: id}, nil
}

func (c fakeCluster) ImageVolumes(context.Context, endpoint.ImageVolumesParams) (endpoint.ImageVolumePaths, error) {
	if c.imagePaths == nil {
		return endpoint.ImageVolumePaths{}, errdefs.ErrUnavailable
	}
	return *c.imagePaths, nil
}

func (fakeCluster) CompareImages(context.Context, endpoint.CompareImagesParams) (endpoint.ImageComparison, error) {
	return endpoint.ImageComparison{}, nil
}

func (fakeCluster) RebuiltImage(context.Context, endpoint.RebuiltImageParams) (endpoint.RebuiltImageInfo, error) {
	return endpoint.RebuiltImageInfo{}, errdefs.ErrNotFound
}

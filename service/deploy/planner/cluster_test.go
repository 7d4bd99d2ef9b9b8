package planner

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// fakeCluster is a state, with checks that accept everything.
type fakeCluster struct {
	State
	// imagePaths are the VOLUME paths of every image. If it is nil, they are not known.
	imagePaths []string
}

func withVolumes(volumes ...api.VolumeStatus) fakeCluster {
	return fakeCluster{State: State{Volumes: volumes}}
}

func withImagePaths(paths ...string) fakeCluster { return fakeCluster{imagePaths: paths} }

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
	p, err := newPlanner(Input{DeploymentRequest: &api.DeploymentRequest{ID: api.NewID()}, Stack: stack, Client: client}, c.State, c, ForDryRun)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func specWith(image string) swarm.ServiceSpec {
	return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
}

func (c fakeCluster) dryRun(ctx context.Context, in Input) (api.DeploymentPlan, error) {
	plan, err := Make(ctx, in, c.State, c, ForDryRun)
	if err != nil {
		return api.DeploymentPlan{}, err
	}
	return plan.Describe(), nil
}

func (c fakeCluster) pin(ctx context.Context, in Input) (api.DeploymentRequest, error) {
	plan, err := Make(ctx, in, c.State, c, ForPinning)
	if err != nil {
		return api.DeploymentRequest{}, err
	}
	return Pin(*in.DeploymentRequest, plan)
}

func (fakeCluster) DryRun(requests []api.PreviewRequest) ([]api.Preview, error) {
	return make([]api.Preview, len(requests)), nil
}

func (c fakeCluster) ImageVolumes(string, bool, string) ([]string, bool) {
	return c.imagePaths, c.imagePaths != nil
}

func (fakeCluster) IsSameImage(_, _, _ string) bool { return false }

func (fakeCluster) RebuiltDigest(string) string { return "" }

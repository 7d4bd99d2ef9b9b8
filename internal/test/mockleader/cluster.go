package mockleader

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

const dockerVersion = "1.50"

// cluster reads and writes the objects of a mock API for one request. It implements planner.Checks.
type cluster struct {
	ctx    context.Context
	client *client.Client
	docker *dockerclient.Client
}

func newCluster(ctx context.Context, mock http.Handler) (k cluster, err error) {
	transport := inprocess.Transport{Handler: mock}
	k = cluster{ctx: ctx, client: client.New("http://shoal", transport)}
	k.docker, err = dockerclient.NewClientWithOpts(
		dockerclient.WithHost("http://shoal"),
		dockerclient.WithHTTPClient(&http.Client{Transport: transport}),
		dockerclient.WithVersion(dockerVersion),
	)
	return k, err
}

// plan plans a request against the services, networks, secrets and configs of the mock.
func (k cluster) plan(in planner.Input, purpose planner.Purpose) (*planner.Plan, error) {
	var state planner.State
	var errs [5]error
	state.Services, errs[0] = k.client.ServicesWithReasons(k.ctx, observe.StackFilter(in.Stack.Name))
	state.Networks, errs[1] = k.docker.NetworkList(k.ctx, network.ListOptions{})
	state.Secrets, errs[2] = k.docker.SecretList(k.ctx, swarm.SecretListOptions{})
	state.Configs, errs[3] = k.docker.ConfigList(k.ctx, swarm.ConfigListOptions{})
	if in.RollbackTo != 0 {
		in.Release = &api.Rollback{}
		*in.Release, errs[4] = k.client.PlanStackRollback(k.ctx, in.Stack.Name, endpoint.StackRollbackParams{})
	}
	if err := cmp.Or(errs[:]...); err != nil {
		return nil, err
	}
	return planner.Make(k.ctx, in, state, k, purpose)
}

// index returns the index of a stack, or 0 for a mock without an index.
func (k cluster) index(stack string) uint64 {
	index, _ := k.client.StackIndex(k.ctx, stack)
	return index.Index
}

// write sends the request of Docker's API for a step on a network or a service.
func (k cluster) write(op planner.Operation, ids planner.IDs) (err error) {
	switch {
	case op.Network != nil:
		var made network.CreateResponse
		made, err = k.docker.NetworkCreate(k.ctx, op.Name, op.Network.Options)
		ids.Networks[op.Name] = made.ID
	case op.Verb == planner.VerbRemove:
		err = k.docker.ServiceRemove(k.ctx, op.ID)
	case op.Service == nil:
		err = errors.New("the mock leader writes only networks and services")
	case op.ID == "":
		spec, _ := ids.Insert(op.Service.Spec)
		_, err = k.docker.ServiceCreate(k.ctx, spec, swarm.ServiceCreateOptions{EncodedRegistryAuth: op.Auth.Reveal()})
	default:
		spec, _ := ids.Insert(op.Service.Spec)
		_, err = k.docker.ServiceUpdate(k.ctx, op.ID, op.Had.Version, spec, swarm.ServiceUpdateOptions{EncodedRegistryAuth: op.Auth.Reveal()})
	}
	return err
}

func (k cluster) DryRun(requests []api.PreviewRequest) ([]api.Preview, error) {
	return k.client.DryRunServices(k.ctx, requests)
}

func (cluster) ImageVolumes(string, bool, string) ([]string, bool) { return nil, false }

func (cluster) IsSameImage(_, _, _ string) bool { return false }

func (k cluster) RebuiltDigest(image string) string {
	found, err := k.client.RebuiltImage(k.ctx, endpoint.RebuiltImageParams{Image: image})
	if err != nil || found.Descriptor == nil {
		return ""
	}
	return found.Descriptor.Digest
}

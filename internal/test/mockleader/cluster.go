package mockleader

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy/executor"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

const dockerVersion = "1.50"

// cluster implements executor.Cluster with requests to a mock API.
type cluster struct {
	*client.Client
	observe.Nodes
	docker *dockerclient.Client
	mock   http.Handler
	stack  string
	// condition is the header that RequireIndex has set, until the first write.
	condition string
}

// Cluster returns a cluster that sends the steps of a stack's deployment to a mock API.
func Cluster(mock http.Handler, stack string) (executor.Cluster, error) {
	return newCluster(mock, stack)
}

func newCluster(mock http.Handler, stack string) (k *cluster, err error) {
	k = &cluster{mock: mock, stack: stack}
	transport := inprocess.Transport{Handler: k}
	k.Client = client.New("http://shoal", transport)
	k.docker, err = dockerclient.NewClientWithOpts(
		dockerclient.WithHost("http://shoal"),
		dockerclient.WithHTTPClient(&http.Client{Transport: transport}),
		dockerclient.WithVersion(dockerVersion),
	)
	k.Nodes = k.docker
	return k, err
}

func (k *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if k.condition != "" {
		r.Header.Set("Shoal-If-Index", k.condition)
	}
	k.mock.ServeHTTP(w, r)
}

func (k *cluster) wrote(err error) error {
	if err == nil {
		k.condition = ""
	}
	return err
}

func (k *cluster) RequireIndex(ctx context.Context, index *uint64) error {
	k.condition = ""
	if index == nil {
		return nil
	}
	k.condition = fmt.Sprintf("%s=%d", k.stack, *index)
	_, err := k.Client.StackIndex(ctx, k.stack)
	return err
}

// StackIndex allows mocks without an index.
func (k *cluster) StackIndex(ctx context.Context, stack string) (endpoint.Index, error) {
	index, err := k.Client.StackIndex(ctx, stack)
	if errdefs.IsNotFound(err) {
		return index, nil
	}
	return index, err
}

// AwaitChange polls, because a mock changes with the number of requests.
func (*cluster) AwaitChange(ctx context.Context, limit time.Duration) error {
	notify.Sleep(ctx, min(limit, 100*time.Millisecond))
	return ctx.Err()
}

func (k *cluster) Networks(ctx context.Context) ([]network.Summary, error) {
	return k.docker.NetworkList(ctx, network.ListOptions{})
}

func (k *cluster) Network(ctx context.Context, ref string, withServices bool) (network.Inspect, error) {
	return k.docker.NetworkInspect(ctx, ref, network.InspectOptions{Scope: "swarm", Verbose: withServices})
}

func (k *cluster) Secrets(ctx context.Context) ([]swarm.Secret, error) {
	return k.docker.SecretList(ctx, swarm.SecretListOptions{})
}

func (k *cluster) Configs(ctx context.Context) ([]swarm.Config, error) {
	return k.docker.ConfigList(ctx, swarm.ConfigListOptions{})
}

func (k *cluster) Task(ctx context.Context, id string) (swarm.Task, error) {
	task, _, err := k.docker.TaskInspectWithRaw(ctx, id)
	return task, err
}

func (k *cluster) RollbackTarget(ctx context.Context, stack string, release uint64) (api.Rollback, error) {
	return k.PlanStackRollback(ctx, stack, endpoint.StackRollbackParams{To: strconv.FormatUint(release, 10)})
}

func (k *cluster) DryRunSecret(ctx context.Context, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	return k.ReplaceSecret(ctx, id, endpoint.ReplaceParams{DryRun: true}, spec)
}

func (k *cluster) CreateService(ctx context.Context, spec swarm.ServiceSpec, auth secret.Value) (string, []string, error) {
	made, err := k.docker.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{EncodedRegistryAuth: auth.Reveal()})
	return made.ID, made.Warnings, k.wrote(err)
}

func (k *cluster) UpdateService(ctx context.Context, s swarm.Service, auth secret.Value) (string, []string, error) {
	response, rollout, err := k.Client.UpdateService(ctx, dockerVersion, s, swarm.ServiceUpdateOptions{EncodedRegistryAuth: auth.Reveal()})
	return rollout, response.Warnings, k.wrote(err)
}

func (k *cluster) RemoveService(ctx context.Context, id string) error {
	return k.wrote(k.docker.ServiceRemove(ctx, id))
}

func (k *cluster) CreateNetwork(ctx context.Context, request network.CreateRequest) (string, error) {
	made, err := k.docker.NetworkCreate(ctx, request.Name, request.CreateOptions)
	return made.ID, k.wrote(err)
}

func (k *cluster) CreateSecret(ctx context.Context, spec swarm.SecretSpec) (string, error) {
	made, err := k.docker.SecretCreate(ctx, spec)
	return made.ID, k.wrote(err)
}

func (k *cluster) CreateConfig(ctx context.Context, spec swarm.ConfigSpec) (string, error) {
	made, err := k.docker.ConfigCreate(ctx, spec)
	return made.ID, k.wrote(err)
}

func (k *cluster) ReplaceFile(ctx context.Context, kind api.Kind, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	replace := k.ReplaceConfig
	if kind == api.KindSecret {
		replace = k.ReplaceSecret
	}
	made, err := replace(ctx, id, endpoint.ReplaceParams{Stay: true}, spec)
	return made, k.wrote(err)
}

func (k *cluster) RestoreObject(ctx context.Context, stack string, step api.RollbackStep) (swarm.ServiceCreateResponse, string, error) {
	done, rollout, err := client.CallForRollout(ctx, k.Client, endpoint.RollBackStack, stack, endpoint.None{}, step)
	return done, rollout, k.wrote(err)
}

func (*cluster) SetOrigin(context.Context, string, api.Origin) error { return nil }

func (*cluster) RecordSources(context.Context, string, *api.ComposeSources, []string) error {
	return nil
}

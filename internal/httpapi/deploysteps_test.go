package httpapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy/executor"
)

// recordedCluster reports each step of a deployment to its runner, in the form of the request that has the same effect.
type recordedCluster struct {
	executor.Cluster
	runner *deploymentRunner
}

func (c recordedCluster) step(ctx context.Context, method, path string, body any) {
	step := write{method: method, path: path}
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			c.runner.t.Error(err)
		}
		step.body = string(raw)
	}
	if hook := c.runner.hook.Load(); hook != nil {
		(*hook)(ctx, step)
	}
	if ctx.Err() == nil && method != http.MethodGet {
		c.runner.recorder.add(step)
	}
}

func (c recordedCluster) NodeList(ctx context.Context, options swarm.NodeListOptions) ([]swarm.Node, error) {
	c.step(ctx, http.MethodGet, "/nodes", nil)
	return c.Cluster.NodeList(ctx, options)
}

func (c recordedCluster) CreateService(ctx context.Context, spec swarm.ServiceSpec, auth secret.Value) (string, []string, error) {
	c.step(ctx, http.MethodPost, "/services/create", spec)
	return c.Cluster.CreateService(ctx, spec, auth)
}

func (c recordedCluster) UpdateService(ctx context.Context, s swarm.Service, auth secret.Value) (string, []string, error) {
	c.step(ctx, http.MethodPost, "/services/"+s.ID+"/update", s.Spec)
	return c.Cluster.UpdateService(ctx, s, auth)
}

func (c recordedCluster) RemoveService(ctx context.Context, id string) error {
	c.step(ctx, http.MethodDelete, "/services/"+id, nil)
	return c.Cluster.RemoveService(ctx, id)
}

func (c recordedCluster) CreateNetwork(ctx context.Context, request network.CreateRequest) (string, error) {
	c.step(ctx, http.MethodPost, "/networks/create", request)
	return c.Cluster.CreateNetwork(ctx, request)
}

func (c recordedCluster) EnableIPv6(ctx context.Context, id string) error {
	c.step(ctx, http.MethodPost, "/shoal/networks/"+id+"/enable-ipv6", nil)
	return c.Cluster.EnableIPv6(ctx, id)
}

func (c recordedCluster) CreateSecret(ctx context.Context, spec swarm.SecretSpec) (string, error) {
	c.step(ctx, http.MethodPost, "/secrets/create", spec)
	return c.Cluster.CreateSecret(ctx, spec)
}

func (c recordedCluster) CreateConfig(ctx context.Context, spec swarm.ConfigSpec) (string, error) {
	c.step(ctx, http.MethodPost, "/configs/create", spec)
	return c.Cluster.CreateConfig(ctx, spec)
}

func (c recordedCluster) ReplaceFile(ctx context.Context, kind api.Kind, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	c.step(ctx, http.MethodPost, "/shoal/"+string(kind)+"s/"+id+"/replace", spec)
	return c.Cluster.ReplaceFile(ctx, kind, id, spec)
}

func (c recordedCluster) RestoreObject(ctx context.Context, stack string, step api.RollbackStep) (swarm.ServiceCreateResponse, string, error) {
	c.step(ctx, http.MethodPost, "/shoal/stacks/"+stack+"/rollback", step)
	return c.Cluster.RestoreObject(ctx, stack, step)
}

func (c recordedCluster) MakeRestorePoint(ctx context.Context, stack string, request api.PointRequest) (api.PointResult, error) {
	c.step(ctx, http.MethodPost, "/shoal/stacks/"+stack+"/restore-points", request)
	return c.Cluster.MakeRestorePoint(ctx, stack, request)
}

func (c recordedCluster) RollbackTarget(ctx context.Context, stack string, release uint64) (api.Rollback, error) {
	c.step(ctx, http.MethodGet, "/shoal/stacks/"+stack+"/rollback", nil)
	return c.Cluster.RollbackTarget(ctx, stack, release)
}

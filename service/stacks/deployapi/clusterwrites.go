package deployapi

import (
	"cmp"
	"context"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// This file has the methods of cluster that change something.

var mayUpdateServices = endpoint.May(access.Update, access.Services)

// write is call for an operation that changes an object. It also returns the ID of the rollout that the change has started.
func write[T any](
	ctx context.Context, k *cluster, verb access.Verb, kind access.Kind, name string, run operation[T],
) (result T, rollout string, err error) {
	if k.condition != nil {
		ctx = control.WithPrecondition(ctx, *k.condition)
	}
	ctx = control.OnRollout(ctx, func(id string) { rollout = id })
	result, err = call(ctx, k, endpoint.May(verb, kind), run)
	if err == nil {
		k.condition = nil
		return result, rollout, nil
	}
	return result, "", k.noted(err, verb, kind, name)
}

// noted returns the error of a step, and adds a refusal to the audit log.
func (k *cluster) noted(err error, verb access.Verb, kind access.Kind, name string) error {
	if err != nil {
		step := k.caller.Entry(string(verb), string(kind), name)
		step.Stack = k.deployment.Stack
		k.host.NoteRefusal(step, err)
	}
	return err
}

// writeOnly is write for an operation without a result.
func writeOnly(
	ctx context.Context, k *cluster, verb access.Verb, kind access.Kind, name string, run func(context.Context, *control.Control) error,
) error {
	_, _, err := write(ctx, k, verb, kind, name, func(ctx context.Context, c *control.Control) (endpoint.None, error) {
		return endpoint.None{}, run(ctx, c)
	})
	return err
}

// create is write for an operation that creates an object from a copy of its spec.
func create[Spec any](
	ctx context.Context, k *cluster, kind access.Kind, name string, spec Spec, run func(context.Context, *control.Control, Spec) (string, error),
) (id string, err error) {
	if spec, err = deepCopy(spec); err != nil {
		return "", err
	}
	id, _, err = write(ctx, k, access.Create, kind, name, func(ctx context.Context, c *control.Control) (string, error) {
		return run(ctx, c, spec)
	})
	return id, err
}

// CreateService implements executor.Writer.
func (k *cluster) CreateService(ctx context.Context, spec swarm.ServiceSpec, auth secret.Value) (id string, warnings []string, err error) {
	run := func(ctx context.Context, c *control.Control, spec swarm.ServiceSpec) (string, error) {
		id, err := serviceapi.Create(ctx, c, spec, auth.Reveal())
		if err == nil {
			warnings = append(serviceapi.Warnings(ctx, c, id), serviceapi.ScaleWarnings(c, id, &spec)...)
		}
		return id, err
	}
	id, err = create(ctx, k, access.Services, spec.Name, client.WithTaggedImage(spec), run)
	return id, warnings, err
}

// UpdateService implements executor.Writer.
func (k *cluster) UpdateService(ctx context.Context, s swarm.Service, auth secret.Value) (rollout string, warnings []string, err error) {
	update := serviceapi.UpdateRequest{Version: s.Version.Index, RegistryAuth: auth.Reveal()}
	if update.Spec, err = deepCopy(client.WithTaggedImage(s.Spec)); err != nil {
		return "", nil, err
	}
	run := func(ctx context.Context, c *control.Control) ([]string, error) {
		if err := serviceapi.Update(ctx, c, s.ID, update); err != nil {
			return nil, err
		}
		return append(serviceapi.Warnings(ctx, c, s.ID), serviceapi.ScaleWarnings(c, s.ID, &update.Spec)...), nil
	}
	warnings, rollout, err = write(ctx, k, access.Update, access.Services, s.Spec.Name, run)
	return rollout, warnings, err
}

// RemoveService implements executor.Writer.
func (k *cluster) RemoveService(ctx context.Context, id string) error {
	return writeOnly(ctx, k, access.Remove, access.Services, id, func(ctx context.Context, c *control.Control) error {
		return serviceapi.Remove(ctx, c, id)
	})
}

// CreateNetwork implements executor.Writer.
func (k *cluster) CreateNetwork(ctx context.Context, request network.CreateRequest) (string, error) {
	run := func(ctx context.Context, c *control.Control, request network.CreateRequest) (string, error) {
		if err := k.host.CheckNetworkName(ctx, request.Name); err != nil {
			return "", err
		}
		return networkapi.Create(ctx, c, request)
	}
	return create(ctx, k, access.Networks, request.Name, request, run)
}

// EnableIPv6 implements executor.Writer.
func (k *cluster) EnableIPv6(ctx context.Context, id string) error {
	rights := endpoint.EnableIPv6.Rights
	return writeOnly(ctx, k, rights.Verb, rights.Kind, id, func(ctx context.Context, c *control.Control) error {
		return networkapi.EnableIPv6(ctx, c, id)
	})
}

// CreateSecret implements executor.Writer.
func (k *cluster) CreateSecret(ctx context.Context, spec swarm.SecretSpec) (string, error) {
	return create(ctx, k, access.Secrets, spec.Name, spec, secrets.CreateSecret)
}

// CreateConfig implements executor.Writer.
func (k *cluster) CreateConfig(ctx context.Context, spec swarm.ConfigSpec) (string, error) {
	return create(ctx, k, access.Configs, spec.Name, spec, secrets.CreateConfig)
}

// ReplaceFile implements executor.Writer.
func (k *cluster) ReplaceFile(ctx context.Context, kind api.Kind, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	spec, err := deepCopy(spec)
	if err != nil {
		return endpoint.Replacement{}, err
	}
	files := access.Configs
	if kind == api.KindSecret {
		files = access.Secrets
	}
	made, _, err := write(ctx, k, access.Update, files, spec.Name, func(ctx context.Context, c *control.Control) (endpoint.Replacement, error) {
		return secrets.Replace(ctx, c, kind, id, spec, secrets.MoveOthers)
	})
	return made, err
}

// RestoreObject implements executor.Writer.
func (k *cluster) RestoreObject(ctx context.Context, stack string, step api.RollbackStep) (swarm.ServiceCreateResponse, string, error) {
	run := func(ctx context.Context, c *control.Control) (swarm.ServiceCreateResponse, error) {
		return releaseapi.RollBack(ctx, c, stack, step)
	}
	return write(ctx, k, access.Update, access.Services, step.Name, run)
}

// RestoreFromPoint implements executor.Writer.
func (k *cluster) RestoreFromPoint(ctx context.Context, stack string, request api.PointRestore) error {
	return writeOnly(ctx, k, access.Update, access.Services, stack, func(ctx context.Context, c *control.Control) error {
		return pointapi.Restore(ctx, c, stack, request)
	})
}

// RecordSources implements executor.History.
func (k *cluster) RecordSources(ctx context.Context, stack string, sources *api.ComposeSources, selected []string) error {
	_, err := call(ctx, k, mayUpdateServices, func(ctx context.Context, c *control.Control) (endpoint.None, error) {
		sources, err := deepCopy(sources)
		if err = cmp.Or(err, c.May(access.Update, access.Services, "", stack)); err == nil {
			err = variableapi.RecordSources(ctx, c, stack, sources, selected)
		}
		return endpoint.None{}, err
	})
	return err
}

// MakeRestorePoint implements executor.History.
func (k *cluster) MakeRestorePoint(ctx context.Context, stack string, request api.PointRequest) (api.PointResult, error) {
	made, err := call(ctx, k, endpoint.MakeRestorePoint.Rights, func(ctx context.Context, c *control.Control) (api.PointResult, error) {
		return pointapi.Make(ctx, c, stack, request)
	})
	return made, k.noted(err, access.Update, access.Services, stack)
}

// PullForService implements executor.Cluster.
func (k *cluster) PullForService(ctx context.Context, id string, request endpoint.PullRequest) (endpoint.PullResult, error) {
	return call(ctx, k, endpoint.PullForService.Rights, func(ctx context.Context, c *control.Control) (endpoint.PullResult, error) {
		return serviceapi.Pull(ctx, c, feature.Body[endpoint.PullRequest]{Ref: id, Body: request})
	})
}

// SetOrigin implements executor.History.
func (k *cluster) SetOrigin(ctx context.Context, stack string, origin api.Origin) error {
	_, err := call(ctx, k, mayUpdateServices, func(ctx context.Context, c *control.Control) (endpoint.None, error) {
		return endpoint.None{}, releaseapi.SetOrigin(ctx, c, stack, origin)
	})
	return err
}

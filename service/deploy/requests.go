package deploy

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// replaceFile sets the data, labels and template driver of a secret or config to exactly those in the file.
func (d *deployment) replaceFile(ctx context.Context, op Operation, params endpoint.ReplaceParams) (endpoint.Replacement, error) {
	var spec swarm.ConfigSpec
	replace := d.cluster.ReplaceConfig
	if s := op.secret; s != nil {
		spec = swarm.ConfigSpec{Annotations: s.Annotations, Data: s.Data, Templating: s.Templating}
		replace = d.cluster.ReplaceSecret
	} else {
		spec = *op.config
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	if spec.Templating == nil {
		spec.Templating = &swarm.Driver{} // An empty driver removes the current template driver, whereas nil would keep it.
	}
	return replace(ctx, op.ID, params, spec)
}

func (d *deployment) editService(ctx context.Context, id string, edit func(swarm.ServiceSpec) swarm.ServiceSpec) error {
	return Retry(func() error {
		now, err := d.cluster.ServiceWithReason(ctx, id)
		if err != nil {
			return err
		}
		_, err = d.docker.ServiceUpdate(ctx, id, now.Version, edit(now.Spec), swarm.ServiceUpdateOptions{})
		return d.wrote(err)
	})
}

func (d *deployment) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.Timeout > 0 {
		return context.WithTimeout(ctx, d.Timeout)
	}
	return context.WithCancel(ctx)
}

// changeTries is the maximum number of attempts for an update that conflicts with other updates, including
// updates by the managers themselves.
const changeTries = 10

// Retry calls the given function again if its update failed because another update changed the object first.
// Each attempt starts from the object's new version.
func Retry(try func() error) error {
	var err error
	for range changeTries {
		if err = try(); api.ReasonOf(err).Code != api.ReasonOutOfSequence {
			break
		}
	}
	return err
}

// unreachable reports whether an API request failed without getting any response from the daemon.
func unreachable(err error) bool {
	_, answered := errors.AsType[*client.Error](err)
	return err != nil && !answered
}

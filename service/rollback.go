package service

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/autoscale"
)

// rollBack swaps the current spec and the previous one.
func (p *planner) rollBack(message string) error {
	s := p.service
	if s.Previous == nil || s.PreviousRevision == "" {
		return errors.New("there is no previous version")
	}
	if s.PreviousRevision == s.Revision {
		return errors.New("the previous version asks for the same tasks")
	}
	if _, ok := p.revisions[s.PreviousRevision]; !ok {
		return errors.New("the previous version is not kept any more")
	}
	if slices.Contains(s.Unprepared, s.PreviousRevision) {
		return errors.New("the previous version never ran, as its " + api.BeforeLabel + " has not succeeded")
	}
	if err := p.refers(s.Previous); err != nil {
		return err
	}
	ports, err := p.ports(s.Previous.EndpointSpec)
	if err != nil {
		return err
	}
	n := p.edit()
	failed, logins := n.Spec, n.AuthsByRegistry()
	n.Spec, n.Previous, n.Unchanged = *n.Previous, &failed, false
	n.Spec.Labels = api.KeepStopped(n.Spec.Labels, failed.Labels)
	n.Spec = autoscale.Keep(n.Spec, &failed, p.now)
	n.SetRegistryAuths(logins)
	n.Revision, n.PreviousRevision = n.PreviousRevision, n.Revision
	n.Requester, n.PreviousRequester = n.PreviousRequester, n.Requester
	n.Endpoint.Ports, n.Endpoint.Spec = ports, swarm.EndpointSpec{}
	if e := n.Spec.EndpointSpec; e != nil {
		n.Endpoint.Spec = *e
	}
	p.status(swarm.UpdateStateRollbackStarted, message)
	return nil
}

// refers checks that the networks, secrets and configs of a spec still exist: they can
// be removed while no service uses them.
func refers(v *store.View, spec *swarm.ServiceSpec) error {
	if _, err := networksOf(v, spec); err != nil {
		return err
	}
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	for _, r := range c.Secrets {
		if _, ok := v.Secrets.Get(r.SecretID); !ok {
			return fmt.Errorf("secret %s not found", r.SecretName)
		}
	}
	for _, r := range c.Configs {
		if _, ok := v.Configs.Get(r.ConfigID); !ok {
			return fmt.Errorf("config %s not found", r.ConfigName)
		}
	}
	return nil
}

// UpdateFailed reports whether a rollback that is complete was the cluster's own decision, not a user's.
func UpdateFailed(u *swarm.UpdateStatus) bool {
	return !strings.HasPrefix(u.Message, completed("rollback", 0, 0))
}

package orchestrator

import (
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/rolledback"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// rollBack rolls a service back by swapping its current spec and its previous spec.
func (p *rolloutPlanner) rollBack(message string, why api.Reason) error {
	s := api.Clone(p.service) // The plan may change p.service in place.
	if s.Previous == nil || s.PreviousRevision == "" {
		return errors.New("there is no previous version")
	}
	if s.PreviousRevision == s.Revision && sameRoutes(&s.Spec, s.Previous) && s.PortChange == nil {
		return errors.New("the previous version has the same task spec")
	}
	if _, ok := p.revisions[s.PreviousRevision]; !ok {
		return errors.New("the previous version is no longer stored")
	}
	if slices.Contains(s.Unprepared, s.PreviousRevision) {
		return errors.New("the previous version never ran, as its " + api.BeforeLabel + " has not succeeded")
	}
	// After a failed pre-update command, only the spec returns, and no task is replaced.
	if s.Hold == nil && slices.Contains(s.FailedRevisions, s.PreviousRevision) {
		return errors.New("the previous version has failed, too")
	}
	if err := p.refers(s.Previous); err != nil {
		return err
	}
	ports, err := p.ports(s.Previous.EndpointSpec)
	if err != nil {
		return err
	}
	n := p.edit()
	failed, logins := n.Spec, n.RegistryAuths
	n.Spec = specs.RolledBack(*n.Previous, &failed, p.now)
	n.Previous, n.Unchanged = &failed, false
	n.RolledBackImages = rolledback.AfterChange(n.RolledBackImages, &failed, &n.Spec, true)
	n.SetRegistryAuths(logins)
	MarkRouteChange(n, &failed)
	n.Revision, n.PreviousRevision = n.PreviousRevision, n.Revision
	n.Requester, n.PreviousRequester = n.PreviousRequester, n.Requester
	n.Endpoint.Ports, n.Endpoint.Spec = ports, swarm.EndpointSpec{}
	if e := n.Spec.EndpointSpec; e != nil {
		n.Endpoint.Spec = *e
	}
	MarkPortChange(n, s)
	if p.rollout.InProgress() {
		p.describeRollout(message, why) // The failed update keeps its cause, in case the rollback fails, too.
	}
	p.beginRollout(api.RolloutRollback, message, why)
	p.allowUnplaced(s.Rollout().Unplaced)
	return nil
}

// checkSpecReferences checks that the networks, secrets and configs of a service spec still exist. These objects can be
// removed while no service uses them.
func checkSpecReferences(v *store.View, spec *swarm.ServiceSpec) error {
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

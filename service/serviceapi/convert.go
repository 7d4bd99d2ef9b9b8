package serviceapi

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/routeapi"
	"shoal/network/networkapi"
	"shoal/service/specs"
)

// The functions in this file convert stored objects to Docker's types.

func dockerService(c *control.Control, v *store.View, s *api.Service) swarm.Service {
	out := swarm.Service{
		ID:           s.ID,
		Meta:         s.Docker(),
		Spec:         serviceSpec(v, s, s.Spec),
		Endpoint:     s.Endpoint,
		UpdateStatus: s.UpdateStatus,
		JobStatus:    s.JobStatus,
	}
	out.Endpoint.VirtualIPs = slices.DeleteFunc(slices.Clone(out.Endpoint.VirtualIPs), func(a swarm.EndpointVirtualIP) bool {
		return hidesIngress(v, &s.Spec, a.NetworkID)
	})
	if st := scheduleStatus(c, v, s); st != nil {
		out.UpdateStatus = st
	}
	switch {
	case s.Unchanged:
		out.PreviousSpec = new(out.Spec)
	case s.Previous != nil:
		out.PreviousSpec = new(serviceSpec(v, s, *s.Previous))
	}
	return out
}

// serviceSpec returns a spec of a service as its client wrote it: also with the networks outside
// the task template, if the client listed them there.
func serviceSpec(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = routeapi.WithoutMark(v, s, spec)
	if s.TopNetworks {
		//lint:ignore SA1019 it is where clients below 1.44 look
		spec.Networks = spec.TaskTemplate.Networks
	}
	return spec
}

// changedNetworks returns an update with the list of networks that its client changed,
// of the two that it was shown. If it changed both, the one in the task template wins,
// as in Swarm.
func changedNetworks(s *api.Service, sent swarm.ServiceSpec) swarm.ServiceSpec {
	//lint:ignore SA1019 see serviceSpec
	top, shown := sent.Networks, s.Spec.TaskTemplate.Networks
	if s.TopNetworks && len(top) > 0 && specs.Same(sent.TaskTemplate.Networks, shown) {
		sent.TaskTemplate.Networks = top
	}
	return sent
}

// dockerTask combines a task with the spec in its revision.
func dockerTask(v *store.View, t *api.Task) swarm.Task {
	out := swarm.Task{
		ID:           t.ID,
		Meta:         t.Docker(),
		Annotations:  swarm.Annotations{Labels: map[string]string{}},
		ServiceID:    t.ServiceID,
		Slot:         t.Slot,
		NodeID:       nodeOf(t),
		Status:       t.Status,
		DesiredState: desiredState(t),
	}
	out.GenericResources = t.Generic
	if v.StaysOnDownNode(t) {
		out.Status.Err = api.StayingError
	}
	if t.OneOff != nil {
		out.Labels[api.OneOffLabel] = string(t.OneOff.Kind)
	}
	if t.Iteration != nil {
		out.JobIteration = &swarm.Version{Index: *t.Iteration}
	}
	r, ok := v.Revisions.Get(t.Revision)
	if ok {
		out.Spec = r.Spec.TaskTemplate
		out.NetworksAttachments = enginesAttachments(v, &out.Spec)
		out.Spec.Runtime = "" // Swarm shows it only for services
	}
	for _, a := range t.Networks {
		if ok && hidesIngress(v, &r.Spec, a.NetworkID) {
			continue
		}
		n, ok := v.Networks.Get(a.NetworkID)
		if !ok {
			n = &api.Network{Meta: api.Meta{ID: a.NetworkID}}
		}
		out.NetworksAttachments = append(out.NetworksAttachments,
			swarm.NetworkAttachment{Network: networkapi.DockerNetwork(n), Addresses: []string{a.Addr.String()}})
	}
	return out
}

// hidesIngress reports whether a network is the ingress network, on which a service is only for
// its HTTP routes. Clients must not see that: a Traefik without traefik.docker.network takes any
// network of a task, and reaches it on the ingress network only if it publishes ports there, too.
func hidesIngress(v *store.View, spec *swarm.ServiceSpec, network string) bool {
	n := v.Ingress()
	return n != nil && n.ID == network && !api.PublishesIngress(spec)
}

// nodeOf returns the node of a task, even if the task still waits for room there.
func nodeOf(t *api.Task) string { return cmp.Or(t.NodeID, t.Home) }

// desiredState returns the desired state that clients see. A job's task should
// complete, and so should a one-off task: proxies that list running tasks must not send it clients.
// Other tasks that ended are shown as SHUTDOWN, although the stored state
// stays RUNNING until the slot has a new task.
func desiredState(t *api.Task) swarm.TaskState {
	switch {
	case t.DesiredState != swarm.TaskStateRunning:
		return t.DesiredState
	case t.RunsOnce():
		return swarm.TaskStateComplete
	case api.Terminal(t.Status.State):
		return swarm.TaskStateShutdown
	}
	return t.DesiredState
}

package serviceapi

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// The functions in this file convert stored objects to Docker's API types.

func dockerService(c *control.Control, v *store.View, s *api.Service) api.ServiceWithReason {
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
	reason := s.UpdateReason
	if st, why := scheduleStatus(c, v, s); st != nil {
		out.UpdateStatus, reason = st, why
	}
	switch {
	case s.Unchanged:
		out.PreviousSpec = new(out.Spec)
	case s.Previous != nil:
		out.PreviousSpec = new(serviceSpec(v, s, *s.Previous))
	}
	return api.ServiceWithReason{Service: out, RolledBackImages: s.RolledBackImages, Reason: reason}
}

// serviceSpec returns a service's spec in the form in which its client wrote it. If the client listed the
// networks outside the task template, they appear there too.
func serviceSpec(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = routeapi.WithoutMark(v, s, spec)
	if s.TopNetworks {
		//nolint:staticcheck // SA1019: it is where clients below 1.44 look
		spec.Networks = spec.TaskTemplate.Networks
	}
	return spec
}

// changedNetworks resolves an update from a client that was shown the networks in two places, and uses the
// list that the client changed. If the client changed both lists, the list in the task template wins, as in
// Swarm.
func changedNetworks(s *api.Service, sent swarm.ServiceSpec) swarm.ServiceSpec {
	//nolint:staticcheck // SA1019: see serviceSpec
	top, shown := sent.Networks, s.Spec.TaskTemplate.Networks
	if s.TopNetworks && len(top) > 0 && specs.Same(sent.TaskTemplate.Networks, shown) {
		sent.TaskTemplate.Networks = top
	}
	return sent
}

// dockerTask converts a task to Docker's API type, with the spec from its revision.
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
	out.Status.Err = cmp.Or(sidecarWait(t), out.Status.Err)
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
		out.Spec.Runtime = "" // Swarm shows the runtime only for services, not for tasks.
		if ips := r.Spec.Labels[api.HostIPLabel]; t.OneOff != nil && ips != "" {
			out.Labels[api.HostIPLabel] = ips // The service's label does not apply to the ports of a one-off command.
		}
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

// dockerTaskWithReason converts a task to Docker's API type, and adds the reason for the task's status.
func dockerTaskWithReason(v *store.View, t *api.Task) api.TaskWithReason {
	out := api.TaskWithReason{Task: dockerTask(v, t), Reason: t.Reason.WithoutLastLines()}
	if sidecarWait(t) != "" {
		out.Reason = &api.Reason{Code: api.ReasonWaitsForGroup}
	}
	if v.StaysOnDownNode(t) {
		out.Reason = &api.Reason{Code: api.ReasonStaysOnNode}
	}
	return out
}

// hidesIngress reports whether a network must be hidden from API clients because it is the ingress network
// and the service is attached to it only for its reverse proxy routes. Traefik without traefik.docker.network
// picks any of a task's networks, but can reach the task on the ingress network only if the task also
// publishes ports there.
func hidesIngress(v *store.View, spec *swarm.ServiceSpec, network string) bool {
	n := v.Ingress()
	return n != nil && n.ID == network && !api.PublishesIngress(spec)
}

// nodeOf returns a task's node, even if the task is still waiting for resources on that node.
func nodeOf(t *api.Task) string { return cmp.Or(t.NodeID, t.Home) }

// desiredState returns the desired state that API clients see. The tasks of jobs and one-off tasks are shown
// with the desired state COMPLETE, so that proxies that list running tasks do not send clients to them. Other
// tasks that have exited are shown as SHUTDOWN, although their stored desired state stays RUNNING until the
// slot has a new task.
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

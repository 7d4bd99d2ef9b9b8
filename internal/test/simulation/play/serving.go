package play

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// TaskLabel is the container label that has the ID of the container's task.
const TaskLabel = "com.docker.swarm.task.id"

// Container is a container and the host that it is on.
type Container struct {
	engine.Container
	Host *world.Host
}

// Running returns the running containers of the service with a name, on all hosts. The name "" stands for all services.
func (r *Run) Running(service string) []Container {
	var found []Container
	for _, h := range r.Hosts() {
		for _, c := range h.Engine.Containers() {
			if name := c.Labels[ServiceLabel]; c.Running && name != "" && (service == "" || service == name) {
				found = append(found, Container{c, h})
			}
		}
	}
	return found
}

// CheckServing returns an error unless the engines run as many ready containers with a service's current spec as the
// spec asks for. A global service needs one on each active node that meets its constraints. Jobs and stopped services
// need none, and neither do the slots whose tasks stay on a node that is down. Surplus containers are no error.
func (r *Run) CheckServing(name string) error { return r.checkServing(name, 0) }

// CheckServingAfter is like CheckServing for a command that began in the state before. If the command made an update,
// as many replicas may lack a node as before it, provided that another replica serves; see docs/reference/deployments.md.
func (r *Run) CheckServingAfter(before *store.View, name string) error {
	old, existed := before.Services.One(store.ByName, name)
	s, exists := r.State().Services.One(store.ByName, name)
	if !existed || !exists || old.Revision == s.Revision || s.Spec.Mode.Replicated == nil {
		return r.CheckServing(name)
	}
	removed := max(0, api.Replicas(old.Spec.Mode)-api.Replicas(s.Spec.Mode))
	return r.checkServing(name, len(slotsWithoutNode(before, old))-removed)
}

// slotsWithoutNode returns the set of a service's slots whose task no node accepts, and that have no other task on a node.
func slotsWithoutNode(state *store.View, s *api.Service) map[string]bool {
	waiting, placed := map[string]bool{}, map[string]bool{}
	for t := range state.Tasks.By(store.ByService, s.ID) {
		switch {
		case t.OneOff != nil || !scheduler.Wanted(t):
		case t.NodeID != "":
			placed[SlotOf(t)] = true
		case t.StatusReason().Involves(api.ReasonNoSuitableNode):
			waiting[SlotOf(t)] = true
		}
	}
	maps.DeleteFunc(waiting, func(slot string, _ bool) bool { return placed[slot] })
	return waiting
}

func (r *Run) checkServing(name string, mayLackNode int) error {
	state := r.State()
	s, ok := state.Services.One(store.ByName, name)
	if !ok {
		return fmt.Errorf("service %s does not exist", name)
	}
	if IsJob(s) || s.Settings().Stopped {
		return nil
	}
	served := map[string]bool{} // The key is the slot's number, or its node.
	for t := range state.Tasks.By(store.ByService, s.ID) {
		if state.StaysOnDownNode(t) {
			served[SlotOf(t)] = true
		}
	}
	var others []string
	anyServes := false
	for _, c := range r.Running(name) {
		t, known := state.Tasks.Get(c.Labels[TaskLabel])
		switch {
		case !known || t.OneOff != nil:
		case t.Revision != s.Revision || !HasSpec(c.Container, &s.Spec):
			others = append(others, fmt.Sprintf("; %s on %s has another spec", c.Name, c.Host.Name))
		case !Ready(c.Container, &s.Spec):
			others = append(others, fmt.Sprintf("; %s on %s is not ready", c.Name, c.Host.Name))
		default:
			served[SlotOf(t)], anyServes = true, true
		}
	}
	if waiting := slotsWithoutNode(state, s); anyServes && len(waiting) <= mayLackNode {
		maps.Copy(served, waiting)
	}
	if s.Spec.Mode.Global == nil {
		if want := api.Replicas(s.Spec.Mode); len(served) < want {
			return fmt.Errorf("service %s has %d of %d ready containers%s", name, len(served), want, strings.Join(others, ""))
		}
		return nil
	}
	for _, n := range AcceptingNodes(state, &s.Spec) {
		if !served[n.ID] {
			return fmt.Errorf("global service %s has no ready container on %s%s", name, n.Description.Hostname, strings.Join(others, ""))
		}
	}
	return nil
}

// IsJob reports whether the tasks of a service are meant to complete.
func IsJob(s *api.Service) bool { return api.Job(s.Spec.Mode) || s.Schedule != nil }

// SlotOf returns the number of a task's slot, or the ID of its node if the service is global.
func SlotOf(t *api.Task) string {
	if t.Home != "" {
		return t.Home
	}
	return fmt.Sprint(t.Slot)
}

// HasSpec reports whether a container has the image and the environment variables of a spec. A node that has got
// an image from another node runs it by its name without the digest, or by its ID, so both are accepted.
func HasSpec(c engine.Container, spec *swarm.ServiceSpec) bool {
	wanted := spec.TaskTemplate.ContainerSpec
	lacks := func(variable string) bool {
		if listed, _ := api.FindSecretVariables(wanted, []string{variable}); len(listed) > 0 {
			return slices.Contains(c.Env, variable) // The node must have replaced the reference.
		}
		return !strings.Contains(variable, "{{") && !slices.Contains(c.Env, variable)
	}
	name, _, _ := strings.Cut(wanted.Image, "@")
	return slices.Contains([]string{wanted.Image, name, c.ImageID}, c.Image) && !slices.ContainsFunc(wanted.Env, lacks)
}

// Ready reports whether a container is ready as docs/reference/deployments.md defines it.
func Ready(c engine.Container, spec *swarm.ServiceSpec) bool {
	switch {
	case !c.Running || c.Stopping:
		return false
	case c.Serving || c.Health == container.Healthy:
		return true
	case c.Health != "":
		return false
	}
	// A service may publish a port on which its program never listens, but the port of a route must be open.
	return !PortsAreChecked(spec) || !c.App.Listens() && !api.RoutesHTTP(spec.Labels)
}

// PortsAreChecked reports whether nodes wait until the tasks of a spec accept connections.
func PortsAreChecked(spec *swarm.ServiceSpec) bool {
	settings, _ := api.ReadSettings(spec.Labels) // The labels of a stored spec are valid.
	return len(api.ClientPorts(spec)) > 0 && !settings.SkipPortCheck
}

// AcceptingNodes returns the nodes that are up, are active and meet the constraints of a spec.
func AcceptingNodes(state *store.View, spec *swarm.ServiceSpec) []*api.Node {
	var found []*api.Node
	for n := range state.Nodes.All() {
		works := n.Status.State == swarm.NodeStateReady && !n.NoEngine
		if works && n.Spec.Availability == swarm.NodeAvailabilityActive && MeetsConstraints(n, spec) {
			found = append(found, n)
		}
	}
	return found
}

// MeetsConstraints reports whether a node meets the placement constraints of a spec.
func MeetsConstraints(n *api.Node, spec *swarm.ServiceSpec) bool {
	placement := spec.TaskTemplate.Placement
	if placement == nil {
		return true
	}
	constraints, err := scheduler.ParseConstraints(placement.Constraints)
	return err == nil && scheduler.Allow(constraints, n)
}

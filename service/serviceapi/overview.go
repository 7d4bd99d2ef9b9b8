package serviceapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/admission"
	"shoal/service/scheduler"
)

// Overview says how all services and nodes are that the caller may see, or one service and all nodes.
// It reads each task once, so that it stays quick in a large cluster; Explain knows more about one
// service.
func Overview(c *control.Control, serviceRef string) (api.Overview, error) {
	v := c.Visible()
	out := api.Overview{Services: []api.ServiceOverview{}, Nodes: []api.NodeOverview{}}
	services := v.Services.All()
	if serviceRef != "" {
		s, err := control.FindService(v, serviceRef)
		if err != nil {
			return out, err
		}
		services = func(yield func(*api.Service) bool) { yield(s) }
	}
	addresses, canaries := addressesByService(c), map[string]string{}
	for s := range v.Services.All() {
		if of := s.Spec.Labels[api.CanaryOfLabel]; of != "" {
			canaries[of] = s.Spec.Name
		}
	}
	tasks := map[string]int{}
	for s := range services {
		o := serviceOverview(v, s, admission.Warnings(c.View(), s.Problems)) // most callers cannot see the policies themselves
		o.Addresses, o.Canary = addresses[s.ID], canaries[o.Name]
		out.Services = append(out.Services, o)
	}
	for t := range v.Tasks.All() {
		if t.Expected() {
			tasks[t.NodeID]++
		}
	}
	for n := range c.View().Nodes.All() {
		o := nodeOverview(n)
		o.Name, o.Tasks = control.NodeName(c.View(), n.ID), tasks[n.ID]
		o.Leader = c.Members != nil && c.Members.Leader() == n.ID
		out.Nodes = append(out.Nodes, o)
	}
	slices.SortFunc(out.Services, func(a, b api.ServiceOverview) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(out.Nodes, func(a, b api.NodeOverview) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// addressesByService returns the URLs of HTTP routes, by the ID of the service that answers.
func addressesByService(c *control.Control) map[string][]string {
	out := map[string][]string{}
	table, _ := c.CompileRoutes(c.View())
	for _, of := range control.EachServer(table) {
		for _, url := range of.Route.Addresses() {
			if id := of.Server.Service; !slices.Contains(out[id], url) {
				out[id] = append(out[id], url)
			}
		}
	}
	return out
}

func serviceOverview(v *store.View, s *api.Service, warnings []string) api.ServiceOverview {
	status := serviceStatus(v, s)
	o := api.ServiceOverview{
		ID: s.ID, Name: s.Spec.Name, Stack: s.Spec.Labels[api.StackLabel], Mode: strings.Join(modeNames(s.Spec.Mode), " "),
		Running: status.RunningTasks, Desired: status.DesiredTasks, Condition: api.Healthy, Changed: s.UpdatedAt,
	}
	if spec := s.Spec.TaskTemplate.ContainerSpec; spec != nil {
		o.Image = spec.Image
	}
	for _, p := range s.Endpoint.Ports {
		if p.PublishedPort != 0 {
			o.Ports = append(o.Ports, fmt.Sprintf("%d/%s", p.PublishedPort, p.Protocol))
		}
	}
	if s.Settings().Stopped {
		o.Condition = api.Stopped
		return o
	}
	worst := api.Healthy
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if !scheduler.Wanted(t) || t.OneOff != nil || t.Status.State == swarm.TaskStateComplete {
			continue
		}
		is, why := taskCondition(v, t)
		if severity(is) >= severity(worst) {
			continue
		}
		worst = is
		o.Condition, o.Why, o.Task, o.Node = is, why, api.SlotName(s.Spec.Name, t), ""
		if id := nodeOf(t); id != "" {
			o.Node = control.NodeName(v, id)
		}
	}
	if is, why := updateCondition(s); severity(is) < severity(o.Condition) {
		o.Condition, o.Why, o.Task, o.Node = is, why, "", ""
	}
	if len(warnings) > 0 && severity(api.Warned) < severity(o.Condition) {
		o.Condition, o.Why = api.Warned, warnings[0]
	}
	return o
}

// severity orders conditions, the worst first.
func severity(c api.Condition) int {
	return slices.Index([]api.Condition{api.Failing, api.Waiting, api.Warned, api.Updating, api.Healthy, api.Stopped}, c)
}

// taskCondition says how a task is that should run.
func taskCondition(v *store.View, t *api.Task) (api.Condition, string) {
	s := t.Status
	switch {
	case v.StaysOnDownNode(t):
		return api.Waiting, stayReason(v, t)
	case s.State == swarm.TaskStateRunning && t.Unhealthy:
		return api.Failing, cmp.Or(s.Err, "its health check fails")
	case s.State == swarm.TaskStateRunning:
		if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State == swarm.NodeStateDown {
			return api.Waiting, "its node " + control.NodeName(v, n.ID) + " is down"
		}
		if warning := api.Warning(s); warning != "" {
			return api.Warned, warning
		}
		return api.Healthy, ""
	case s.Err != "" && t.NodeID == "" && t.Failures == 0, strings.HasPrefix(s.Err, api.OneWriterPrefix):
		return api.Waiting, s.Err
	case s.Err != "" || api.Terminal(s.State):
		return api.Failing, taskReason(v, t).Why
	case t.Failures > 0:
		return api.Failing, "it is restarted after a failure"
	}
	return api.Updating, s.Message
}

// updateCondition says how the update of a service is.
func updateCondition(s *api.Service) (api.Condition, string) {
	u := s.UpdateStatus
	if u == nil {
		return api.Healthy, ""
	}
	switch u.State {
	case swarm.UpdateStatePaused:
		return api.Waiting, fmt.Sprintf("the update is paused: %s. Go on with another update, or back with a rollback", u.Message)
	case swarm.UpdateStateRollbackPaused:
		return api.Waiting, "the rollback is paused: " + u.Message
	case swarm.UpdateStateUpdating, swarm.UpdateStateRollbackStarted:
		return api.Updating, u.Message
	}
	return api.Healthy, ""
}

func nodeOverview(n *api.Node) api.NodeOverview {
	o := api.NodeOverview{ID: n.ID, Addr: n.Status.Addr, Manager: n.Role == swarm.NodeRoleManager, Availability: string(n.Spec.Availability), Condition: api.Healthy, Why: n.Status.Message}
	switch {
	case n.Status.State != swarm.NodeStateReady:
		o.Condition, o.Why = api.Failing, cmp.Or(o.Why, string(n.Status.State))
	case n.Spec.Availability != swarm.NodeAvailabilityActive:
		o.Condition = api.Stopped
	case o.Why != "":
		o.Condition = api.Warned
	}
	return o
}

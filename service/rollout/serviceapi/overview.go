package serviceapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Overview returns the status of all nodes and of all services that the caller may see, or of only one
// service if serviceRef is set. It reads each task only once, so that it stays fast in a large cluster.
// Explain gives more detail about a single service.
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
		// Use the unfiltered cluster state, because most callers are not allowed to see the admission policies.
		o := serviceOverview(v, s, admission.Warnings(c.View(), s.Problems))
		o.Addresses, o.Canary = addresses[s.ID], canaries[o.Name]
		addActivity(c, v, s, &o)
		out.Services = append(out.Services, o)
	}
	for t := range v.Tasks.All() {
		if t.Expected() {
			tasks[t.NodeID]++
		}
	}
	for n := range c.View().Nodes.All() {
		o := nodeOverview(c, n)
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

// addressesByService returns the URLs of the reverse proxy's routes, grouped by the ID of the service that
// serves them.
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
		Running: status.RunningTasks, Desired: status.DesiredTasks, Changed: s.UpdatedAt,
	}
	if spec := s.Spec.TaskTemplate.ContainerSpec; spec != nil {
		o.Image = spec.Image
	}
	for _, p := range api.PortRuns(s.Endpoint.Ports, api.HostIPsOf(s.Spec.Labels)) {
		if p.Published != 0 {
			o.Ports = append(o.Ports, fmt.Sprintf("%s/%s", p.PublishedRange(), p.Protocol))
		}
	}
	facts := health.Service{Stopped: s.Settings().Stopped, Update: health.StoredUpdate(s), Warnings: warnings}
	facts.Routes = routeapi.Health(v, s).Status()
	var tasks []*api.Task
	periodic := periodicStarts(v, s)
	for t := range v.Tasks.By(store.ByService, s.ID) {
		_, isIdle := periodic[t.ID]
		if scheduler.Wanted(t) && t.OneOff == nil && t.Status.State != swarm.TaskStateComplete && !isIdle {
			tasks = append(tasks, t)
			facts.Tasks = append(facts.Tasks, taskHealth(v, t))
		}
	}
	verdict, worst := health.OfService(facts)
	o.Condition, o.Why = verdict.Condition, verdict.Why
	o.Cause = pauseCause(v, facts.Update)
	if worst >= 0 {
		o.Cause = cmp.Or(o.Cause, causeOf(v, tasks[worst]))
		o.Task = api.SlotName(s.Spec.Name, tasks[worst])
		if id := nodeOf(tasks[worst]); id != "" {
			o.Node = control.NodeName(v, id)
		}
	}
	hasRouteErrors := facts.Routes != nil && facts.Routes.Reason.Code == api.ReasonRouteErrors && verdict == health.OfRoutes(facts.Routes)
	if hasRouteErrors || verdict.Condition == api.Waiting {
		if lost := lostVolumeOf(v, s); lost.Name != "" {
			o.Why, o.Cause = lost.Why(), lost.Cause()
		}
	}
	return o
}

func nodeOverview(c *control.Control, n *api.Node) api.NodeOverview {
	verdict := health.OfStoredNode(n, c.ManagerStatus(n))
	return api.NodeOverview{
		ID:           n.ID,
		Addr:         n.MachineAddr(),
		Manager:      n.Role == swarm.NodeRoleManager,
		Availability: string(n.Spec.Availability),
		Condition:    verdict.Condition,
		Why:          verdict.Why,
	}
}

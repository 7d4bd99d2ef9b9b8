package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/endpoint"
	"shoal/service/health"
)

// First returns how many service problems are explained at the top of the overview page. The number is
// limited because many problems usually share one cause, and the full service list follows below.
func (s summary) First() int { return min(len(s.Troubled), 10) }

// stack is a group of services on the overview page: either a stack, or the services that belong to no stack.
type stack struct {
	Name     string
	Services []api.ServiceOverview
}

// summary is the data for the overview page, which is the console's start page.
type summary struct {
	api.Overview
	Stacks []stack
	// Troubled lists the services that need attention, worst first, and Down lists the nodes that need
	// attention. Only the first few problems are explained at the top of the page. Updating is the number of
	// services being updated.
	Troubled []api.ServiceOverview
	Down     []api.NodeOverview
	Updating int
	Host     string                // Host is the host used in links to published ports.
	Used     map[string]sparklines // Used holds the resource usage over the last hour, keyed by service ID.
	Changes  map[string]change     // Changes is keyed by service name.
}

func overview(v *visit) (any, error) {
	var s summary
	var err error
	if s.Overview, err = v.cluster.Overview(v.Context(), endpoint.ServiceFilter{}); err != nil {
		return nil, err
	}
	byStack := map[string][]api.ServiceOverview{}
	for _, svc := range s.Services {
		byStack[svc.Stack] = append(byStack[svc.Stack], svc)
		switch {
		case health.NeedsAttention(svc.Condition):
			s.Troubled = append(s.Troubled, svc)
		case svc.Condition == api.Updating:
			s.Updating++
		}
	}
	slices.SortStableFunc(s.Troubled, func(a, b api.ServiceOverview) int {
		return cmp.Compare(health.Urgency(a.Condition), health.Urgency(b.Condition))
	})
	for name, services := range byStack {
		s.Stacks = append(s.Stacks, stack{name, services})
	}
	slices.SortFunc(s.Stacks, func(a, b stack) int { // Services that belong to no stack come last.
		return cmp.Or(-cmp.Compare(min(1, len(a.Name)), min(1, len(b.Name))), strings.Compare(a.Name, b.Name))
	})
	s.Used = v.sparklines()
	if r, err := v.rights(); err == nil {
		s.Changes = v.changes(r)
	}
	for _, n := range s.Nodes {
		if health.NeedsAttention(n.Condition) {
			s.Down = append(s.Down, n)
		}
		if s.Host == "" && n.Condition == api.Healthy {
			s.Host = n.Addr
		}
	}
	return s, nil
}

// details is the data for the detail page of a service.
type details struct {
	swarm.Service
	Summary   api.ServiceOverview
	Explained api.Explanation
	History   []api.RevisionSummary
	Tasks     []slot
	More      int // More is the number of tasks that are not listed.
	Output    *lastOutput
	Host      string
	Plots     []plot
	Change    change
	Runs      []api.RunSummary // Runs lists the runs of a scheduled job, newest first.
	Canary    *swarm.Service   // Canary is the canary that runs alongside the service, if there is one.
	Share     string           // Share is the share of clients that is routed to the canary.
	Done      int              // Done is the percentage of tasks that an update has replaced.
}

// slot is a task as shown on its service's page, together with the earlier tasks in the same slot.
type slot struct {
	swarm.Task
	Name, Node string
	Condition  api.Condition
	Why        string
	Past       []swarm.Task // Past lists the earlier tasks in the slot, newest first.
}

// maxTasksShown is the maximum number of tasks listed on a page. Longer lists are not useful and make browsers slow.
const maxTasksShown = 200

func service(v *visit) (any, error) {
	var d details
	var err error
	if d.Service, _, err = v.conn.ServiceInspectWithRaw(v.Context(), v.name(), swarm.ServiceInspectOptions{}); err != nil {
		return nil, err
	}
	if d.Explained, err = v.cluster.Explain(v.Context(), d.ID, endpoint.ExplainParams{}); err != nil {
		return nil, err
	}
	if d.History, err = v.cluster.ServiceHistory(v.Context(), d.ID); err != nil {
		return nil, err
	}
	all, err := v.cluster.Overview(v.Context(), endpoint.ServiceFilter{Service: d.ID})
	if err != nil {
		return nil, err
	}
	if len(all.Services) == 1 {
		d.Summary = all.Services[0]
	}
	if d.Summary.Task == "" {
		// Clear the explanation in the service's summary, because it concerns the whole service rather than
		// one task, and the notes on the page already explain such problems.
		d.Summary.Why = ""
	}
	nodes := map[string]string{}
	for _, n := range all.Nodes {
		nodes[n.ID] = n.Name
		if d.Host == "" && n.Condition == api.Healthy {
			d.Host = n.Addr
		}
	}
	if err := d.more(v); err != nil {
		return nil, err
	}
	tasks, err := v.conn.TaskList(v.Context(), swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", d.ID))})
	if err != nil {
		return nil, err
	}
	d.Tasks = slots(d.Spec.Name, tasks, nodes)
	d.Output = v.lastOutput(d.Tasks)
	d.More = max(0, len(d.Tasks)-maxTasksShown)
	d.Tasks = d.Tasks[:len(d.Tasks)-d.More]
	return d, nil
}

// more fetches the optional parts of the service page, such as plots, job runs and the canary.
func (d *details) more(v *visit) error {
	// If the service's resource usage history is unavailable, show the page without charts instead of failing.
	if h, err := v.history(d.ID); err == nil {
		d.Plots = plots(h, d.History, d.Explained.Autoscaling)
	}
	if r, err := v.rights(); err == nil {
		d.Change = v.changes(r)[d.Spec.Name]
	}
	if n := d.Explained.Running; n > 0 {
		d.Done = 100 * (n - d.Explained.Outdated) / n
	}
	if d.Spec.Labels[api.ScheduleLabel] != "" {
		var err error
		if d.Runs, err = v.cluster.JobRuns(v.Context(), d.ID); err != nil {
			return err
		}
		d.Runs = d.Runs[:min(len(d.Runs), maxJobRunsShown)]
	}
	if d.Summary.Canary == "" {
		return nil
	}
	canary, _, err := v.conn.ServiceInspectWithRaw(v.Context(), d.Summary.Canary, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	d.Canary, d.Share = &canary, canary.Spec.Labels[api.CanaryLabel]
	return nil
}

// maxJobRunsShown is the maximum number of runs listed for a scheduled job.
const maxJobRunsShown = 20

// slots groups the tasks of a service by slot: each current task together with the earlier tasks that it replaced.
func slots(service string, tasks []swarm.Task, nodes map[string]string) []slot {
	type place struct {
		slot int
		node string
	}
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	var out []slot
	at := map[place]int{}
	for _, t := range tasks {
		where := place{slot: t.Slot}
		if t.Slot == 0 {
			where.node = t.NodeID
		}
		i, ok := at[where]
		if !ok {
			i = len(out)
			at[where] = i
			name := service + "." + cmp.Or(nodes[where.node], where.node)
			if t.Slot != 0 {
				name = service + "." + strconv.Itoa(t.Slot)
			}
			out = append(out, slot{Task: t, Name: name, Node: nodes[t.NodeID], Condition: conditionOf(t), Why: cmp.Or(t.Status.Err, api.Warning(t.Status))})
			continue
		}
		out[i].Past = append(out[i].Past, t)
	}
	slices.SortFunc(out, func(a, b slot) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.Name, b.Name)) })
	return out
}

func conditionOf(t swarm.Task) api.Condition {
	return health.OfTask(health.ListedTask(t, nil)).Condition
}

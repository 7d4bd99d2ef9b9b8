package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

// details is the data for the detail page of a service.
type details struct {
	swarm.Service
	Summary   serviceRow
	Explained api.Explanation
	History   []api.RevisionSummary
	Tasks     []slot
	More      int // More is the number of tasks that are not listed.
	OneOffs   []slot
	Output    *lastOutput
	Failovers []failoverOffer
	Storage   serviceStorage
	Plots     []plot
	Ranges    []plotRange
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
	d.Storage = v.storageOf(d.Service)
	d.Failovers = v.failoverOffers(d.Storage.Volumes...)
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
		d.Summary = v.serviceRows(all.Services, all.Nodes)[0]
	}
	nodes := map[string]string{}
	for _, n := range all.Nodes {
		nodes[n.ID] = n.Name
	}
	if err := d.more(v); err != nil {
		return nil, err
	}
	listed, err := v.cluster.TasksWithReasons(v.Context(), filters.NewArgs(filters.Arg("service", d.ID)))
	if err != nil {
		return nil, err
	}
	d.addPlots(v, listed)
	var tasks []swarm.Task
	for _, t := range listed {
		tasks = append(tasks, t.Task)
	}
	d.Tasks, d.OneOffs = splitOneOffs(slots(d.Spec.Name, tasks, nodes))
	d.Output = v.lastOutput(d.Tasks, d.OneOffs)
	d.OneOffs = d.OneOffs[:min(len(d.OneOffs), maxJobRunsShown)]
	d.More = max(0, len(d.Tasks)-maxTasksShown)
	d.Tasks = d.Tasks[:len(d.Tasks)-d.More]
	return d, nil
}

// addPlots adds the plots for the chosen time range. If there are no metrics, the page is shown without plots.
func (d *details) addPlots(v *visit, tasks []api.TaskWithReason) {
	ranges, length := plotRanges(v.URL.Query().Get("range"))
	d.Ranges = ranges
	if h, err := v.history(d.ID, length); err == nil {
		d.Plots = plots(h, length, d.Spec.TaskTemplate.Resources, plotEvents(d.History, d.Explained.Autoscaling, tasks))
	}
}

// more fetches the optional parts of the service page, such as job runs and the canary.
func (d *details) more(v *visit) error {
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
// Each one-off task stands alone.
func slots(service string, tasks []swarm.Task, nodes map[string]string) []slot {
	type place struct {
		slot int
		node string
	}
	slices.SortFunc(tasks, currentFirst)
	var out []slot
	at := map[place]int{}
	for _, t := range tasks {
		row := slot{Task: t, Node: nodes[t.NodeID], Condition: conditionOf(t), Why: cmp.Or(t.Status.Err, api.Warning(t.Status))}
		if isOneOff(t) {
			row.Name = service + "." + t.Labels[api.OneOffLabel]
			out = append(out, row)
			continue
		}
		where := place{slot: t.Slot}
		if t.Slot == 0 {
			where.node = t.NodeID
		}
		i, ok := at[where]
		if !ok {
			i = len(out)
			at[where] = i
			row.Name = service + "." + cmp.Or(nodes[where.node], where.node)
			if t.Slot != 0 {
				row.Name = service + "." + strconv.Itoa(t.Slot)
			}
			out = append(out, row)
			continue
		}
		out[i].Past = append(out[i].Past, t)
	}
	slices.SortFunc(out, func(a, b slot) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.Name, b.Name)) })
	return out
}

// currentFirst sorts the tasks that should run before the others, and then the newest first. After the rollback of a
// start-first update, the task that serves is older than the task that has failed.
func currentFirst(a, b swarm.Task) int {
	rank := func(t swarm.Task) int {
		if api.Terminal(t.DesiredState) || api.Terminal(t.Status.State) {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), b.CreatedAt.Compare(a.CreatedAt))
}

func conditionOf(t swarm.Task) api.Condition {
	return health.OfTask(health.ListedTask(t, nil)).Condition
}

package serviceapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Usage returns the resource usage of all nodes and tasks in the cluster. If serviceRef is set, it returns
// only the tasks of that service and the nodes that run them.
func Usage(ctx context.Context, c *control.Control, serviceRef string) (api.ClusterUsage, error) {
	v := c.Visible()
	out := api.ClusterUsage{Nodes: []api.NodeFigures{}, Tasks: []api.TaskFigures{}}
	all := v.Tasks.All()
	if serviceRef != "" {
		s, err := control.FindService(v, serviceRef)
		if err != nil {
			return out, err
		}
		all = v.Tasks.By(store.ByService, s.ID)
	}
	nodes := map[string]bool{}
	for t := range all {
		if !t.Expected() {
			continue
		}
		out.Tasks = append(out.Tasks, taskMetrics(v, t))
		nodes[t.NodeID] = true
	}
	var ids []string
	for n := range v.Nodes.All() {
		if serviceRef == "" || nodes[n.ID] {
			ids = append(ids, n.ID)
		}
	}
	var answers map[string]api.NodeFigures
	if c.Usage != nil {
		answers = c.Usage.NodeUsage(ctx, ids)
	}
	samples := map[string]*api.TaskSample{}
	for _, id := range ids {
		f := answers[id]
		f.ID, f.Name = id, control.NodeName(v, id)
		if u := f.Usage; u != nil {
			for i := range u.Tasks {
				samples[u.Tasks[i].TaskID] = &u.Tasks[i]
			}
			own := *u
			own.Tasks = nil
			f.Usage = &own
		} else if f.Error == "" {
			f.Error = "no figures"
		}
		if n, ok := v.Nodes.Get(id); ok && f.Error == "" {
			f.Error = nodeStatusProblem(n)
		}
		out.Nodes = append(out.Nodes, f)
	}
	for i := range out.Tasks {
		out.Tasks[i].Usage = samples[out.Tasks[i].ID]
	}
	slices.SortFunc(out.Nodes, func(a, b api.NodeFigures) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// nodeStatusProblem returns the problem of a node that reports metrics but is unhealthy, or "" if there is no problem.
// For example, the node's daemon may be running while its engine is down.
func nodeStatusProblem(n *api.Node) string {
	if n.Status.Message == "" && n.Status.State == swarm.NodeStateDown {
		return "down"
	}
	return n.Status.Message
}

func taskMetrics(v *store.View, t *api.Task) api.TaskFigures {
	service := t.ServiceID
	if s, ok := v.Services.Get(service); ok {
		service = s.Spec.Name
	}
	f := api.TaskFigures{
		ID: t.ID, Name: api.SlotName(service, t), Service: service, Node: t.NodeID,
		State: string(t.Status.State), Unhealthy: t.Unhealthy, Restarts: t.RestartCount,
	}
	if s := t.Status.ContainerStatus; s != nil {
		f.Container = s.ContainerID
	}
	return f
}

package remote

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// source is a fake source of a node's metrics. It receives the list of services to monitor.
type source chan []string

func (source) Sample(context.Context) api.NodeUsage { return api.NodeUsage{CPUs: 3} }
func (s source) Follow(services []string)           { s <- services }

func (source) History(q api.UsageHistoryQuestion) (api.NodeUsageHistory, error) {
	return api.NodeUsageHistory{Services: []api.ServiceUsageHistory{{ID: q.Service, CPU: api.NewSeries(q.Steps)}}, Gaps: []int{1}}, nil
}

// TestUsage connects a node that reports its usage and a node that fails to answer to a leader.
func TestUsage(t *testing.T) {
	web, plain := &api.Service{Meta: api.Meta{ID: "web"}}, &api.Service{Meta: api.Meta{ID: "plain"}}
	web.Spec.Labels = map[string]string{api.AutoscaleLabel: "2-10"}
	on := func(node, service string) *api.Task {
		task := &api.Task{Meta: api.Meta{ID: service + node}, ServiceID: service, NodeID: node}
		task.Status.State = swarm.TaskStateRunning
		return task
	}
	r := newRig(t, &api.Node{Meta: api.Meta{ID: "new"}}, &api.Node{Meta: api.Meta{ID: "failing"}},
		web, plain, on("new", "web"), on("new", "plain"), on("failing", "plain"))
	follow := make(source)
	r.connect("new", (&Node{Usage: follow}).Methods())
	r.connect("failing", nil)
	r.run(r.FollowUsage)
	if got := <-follow; !slices.Equal(got, []string{"web"}) {
		t.Errorf("the node is to follow %q, want the service that has the label", got)
	}

	got := r.NodeUsage(t.Context(), []string{"new", "failing", "gone"})
	if u := got["new"].Usage; u == nil || u.CPUs != 3 {
		t.Errorf("the node's figures are %+v", got["new"])
	}
	past := r.UsageHistory(t.Context(), api.UsageHistoryQuestion{Service: "web", Steps: 2}, []string{"new", "failing", "gone"})
	if h := past["new"]; len(past) != 1 || len(h.Services) != 1 || h.Services[0].ID != "web" || len(h.Services[0].CPU) != 2 || !slices.Equal(h.Gaps, []int{1}) {
		t.Errorf("the history is %+v, want one of the new node only", past)
	}
	if f := got["gone"]; f.Usage != nil || !strings.HasPrefix(f.Error, "not connected: try again; if the problem persists, run 'shoal doctor'") {
		t.Errorf("a node without a session has %+v", f)
	}
}

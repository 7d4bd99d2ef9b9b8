package routeapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// proxies answers for the reverse proxies of several nodes, which have these counts for the route of one service.
type proxies struct {
	service string
	counts  map[string]api.ResponseCounts
	task    string // task is the ID of the task that gave all responses.
}

func (p *proxies) RouteTraffic(_ context.Context, q api.RouteQuestion, _ []string) map[string][]api.RouteTraffic {
	answers := map[string][]api.RouteTraffic{}
	for node, c := range p.counts {
		answers[node] = nil
		if c.Errors > 0 || slices.Contains(q.Services, p.service) {
			all := api.Responses{Minute: c, Latest: c}
			answers[node] = []api.RouteTraffic{{Service: p.service, Route: "web", Responses: all, Tasks: map[string]api.Responses{p.task: all}}}
		}
	}
	return answers
}

// routedService creates a service whose route leads to port 81, and whose only task listens on the given port.
func routedService(w *controltest.World, listens uint16) *api.Service {
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{"shoal.http": "web.test", "shoal.http.port": "81"}
	}))
	found := &api.RouteProbe{Digest: api.RouteDigest(api.HTTPLabels(s.Spec.Labels)), Open: []uint16{81}}
	if listens != 81 {
		found.Open, found.Closed, found.Others, found.Overdue = nil, found.Open, []uint16{listens}, true
	}
	node, _ := w.View().Nodes.Get("node1")
	node = api.Clone(node)
	node.Status.State = swarm.NodeStateReady
	w.Put(node, &api.Task{
		Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning,
		Status: swarm.TaskStatus{State: swarm.TaskStateRunning}, Listening: &api.Listening{Route: found},
	})
	return s
}

// wantRouteReason checks that the list of routes, the overview, explain and the service itself agree.
func wantRouteReason(t *testing.T, w *controltest.World, want api.ReasonCode) {
	t.Helper()
	route := routeapi.HTTPRoutes(w.Control)[0]
	overview, err := serviceapi.Overview(w.Control, "web")
	if err != nil {
		t.Fatal(err)
	}
	explained, err := serviceapi.Explain(w.Control, "web")
	if err != nil {
		t.Fatal(err)
	}
	service, err := serviceapi.GetWithReason(w.Control, "web", false)
	if err != nil {
		t.Fatal(err)
	}
	shown := overview.Services[0]
	switch {
	case want == "":
		if route.Problem != "" || shown.Condition != api.Healthy || service.Route != nil {
			t.Errorf("route %+v, overview %+v, service %+v", route, shown, service.Route)
		}
	case route.Reason == nil || route.Reason.Code != want || service.Route == nil || service.Route.Reason.Code != want:
		t.Errorf("route %+v, service %+v, want %s", route, service.Route, want)
	case shown.Condition != api.Failing || shown.Why != route.Problem || !strings.Contains(strings.Join(explained.Notes, "\n"), route.Problem):
		t.Errorf("overview %+v, notes %q, want %q", shown, explained.Notes, route.Problem)
	}
}

func TestWrongPortShows(t *testing.T) {
	w := controltest.New(t)
	s := routedService(w, 80)
	wantRouteReason(t, w, api.ReasonRouteRefused)

	s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels["shoal.http"] = "other.test" })
	if s.RouteChange != nil {
		t.Errorf("another domain needs no check: %+v", s.RouteChange)
	}
	s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels["shoal.http.port"] = "80" })
	if s.RouteChange == nil || *s.RouteChange.FormerPort != 81 {
		t.Errorf("another port needs a check: %+v", s.RouteChange)
	}
}

func TestErrorsShowAndClear(t *testing.T) {
	w := controltest.New(t)
	id := routedService(w, 81).ID
	nodes := &proxies{service: id}
	w.Traffic = nodes
	check := func(a, b api.ResponseCounts) uint64 {
		t.Helper()
		nodes.counts = map[string]api.ResponseCounts{"a": a, "b": b}
		if err := routeapi.CheckTraffic(t.Context(), w.Control); err != nil {
			t.Fatal(err)
		}
		return w.Service(id).Version
	}
	fine, broken := api.ResponseCounts{Requests: 100}, api.ResponseCounts{Requests: 30, Errors: 30}

	check(fine, broken)
	wantRouteReason(t, w, "")
	version := check(broken, broken)
	wantRouteReason(t, w, api.ReasonRouteErrors)
	if check(broken, api.ResponseCounts{Requests: 99, Errors: 98}) != version {
		t.Error("more errors caused another write")
	}
	check(fine, fine)
	wantRouteReason(t, w, "")
}

// TestErrorsOfReplacedTasks checks that an update that fixes a route clears its errors without further requests.
func TestErrorsOfReplacedTasks(t *testing.T) {
	for task, want := range map[string]api.ReasonCode{"replaced": "", "t1": api.ReasonRouteErrors} {
		w := controltest.New(t)
		id := routedService(w, 81).ID
		w.Traffic = &proxies{service: id, task: task, counts: map[string]api.ResponseCounts{"a": {Requests: 30, Errors: 30}}}
		check := func(want api.ReasonCode) {
			t.Helper()
			if err := routeapi.CheckTraffic(t.Context(), w.Control); err != nil {
				t.Fatal(err)
			}
			wantRouteReason(t, w, want)
		}
		check(api.ReasonRouteErrors)
		s, now := api.Clone(w.Service(id)), w.Now()
		status := &swarm.UpdateStatus{State: swarm.UpdateStateCompleted, StartedAt: &now, CompletedAt: &now}
		rollouttest.SetStatus(s, status, &api.Reason{Code: api.ReasonUpdateCompleted})
		w.Put(s)
		check(want)
	}
}

func (*proxies) ProxyStatuses(context.Context, []string) map[string]api.ProxyStatus { return nil }

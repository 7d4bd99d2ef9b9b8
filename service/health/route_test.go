package health_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestRouteStatus(t *testing.T) {
	labels := map[string]string{"shoal.http": "web.test", "shoal.http.port": "81"}
	digest := api.RouteDigest(labels)
	open := &api.RouteProbe{Digest: digest, Open: []uint16{81}}
	starting := &api.RouteProbe{Digest: digest, Closed: []uint16{81}}
	refused := &api.RouteProbe{Digest: digest, Closed: []uint16{81}, Others: []uint16{80, 9090}, Overdue: true}
	local := &api.RouteProbe{Digest: digest, Closed: []uint16{81}, Loopback: []uint16{81}, Overdue: true}
	stale := &api.RouteProbe{Digest: "earlier", Closed: []uint16{82}, Overdue: true}
	for name, c := range map[string]struct {
		probes []*api.RouteProbe
		want   api.ReasonCode
		says   string
	}{
		"asleep":                   {},
		"on an older node":         {probes: []*api.RouteProbe{nil}},
		"serves":                   {probes: []*api.RouteProbe{open}},
		"only the leader listens":  {probes: []*api.RouteProbe{refused, open}},
		"one task still has time":  {[]*api.RouteProbe{refused, starting}, api.ReasonRouteStarting, "port 81"},
		"wrong port":               {[]*api.RouteProbe{refused, nil}, api.ReasonRouteRefused, "port 81 of the route: the task listens on ports 80, 9090"},
		"loopback":                 {[]*api.RouteProbe{local}, api.ReasonRouteRefused, "127.0.0.1"},
		"the label was just fixed": {[]*api.RouteProbe{stale}, api.ReasonRouteStarting, ""},
	} {
		s := &api.Service{}
		s.Spec.Labels = labels
		var tasks []*api.Task
		for _, p := range c.probes {
			running := swarm.TaskStatus{State: swarm.TaskStateRunning}
			tasks = append(tasks, &api.Task{DesiredState: swarm.TaskStateRunning, Status: running, Listening: &api.Listening{Route: p}})
		}
		var got api.RouteStatus
		if status := health.StoredRoutes(s, slices.Values(tasks), func(string) bool { return false }).Status(); status != nil {
			got = *status
		}
		if got.Reason.Code != c.want || !strings.Contains(got.Message, c.says) {
			t.Errorf("%s: %+v, want %q with %q", name, got, c.want, c.says)
		}
		if status := health.StoredRoutes(s, slices.Values(tasks), func(string) bool { return true }).Status(); status != nil {
			t.Errorf("%s: tasks on nodes that are down count: %+v", name, status)
		}
	}
}

func steadily(c api.ResponseCounts) api.Responses { return api.Responses{Minute: c, Latest: c} }

func TestRouteErrorsBeginAndEnd(t *testing.T) {
	var record *api.RouteErrors
	for i, step := range []struct {
		responses       api.Responses
		failing, writes bool
	}{
		{steadily(api.ResponseCounts{Requests: 19, Errors: 19}), false, false},
		{steadily(api.ResponseCounts{Requests: 100, Errors: 50}), false, false},
		{steadily(api.ResponseCounts{Requests: 100, Errors: 60}), true, true},
		{steadily(api.ResponseCounts{Requests: 200, Errors: 200}), true, false},
		{steadily(api.ResponseCounts{Requests: 100, Errors: 40}), true, false},
		{api.Responses{Minute: api.ResponseCounts{Requests: 100, Errors: 90}, Latest: api.ResponseCounts{Requests: 10}}, false, true},
		{steadily(api.ResponseCounts{Requests: 20, Errors: 20}), true, true},
		{api.Responses{}, false, true},
	} {
		next := health.NextRouteErrors(record, health.Traffic{Routes: map[string]api.Responses{"web": step.responses}}, time.Now())
		if (next != nil) != step.failing || (next != record) != step.writes {
			t.Errorf("step %d: %+v after %+v", i, next, record)
		}
		record = next
	}
}

func TestRouteIsHealthyRightAfterAnOutage(t *testing.T) {
	node := func(sinceError, sinceOutage time.Duration) api.Responses {
		r := steadily(api.ResponseCounts{Requests: 31, Errors: 30})
		r.SinceError, r.SinceOutage = sinceError*time.Second, sinceOutage*time.Second
		return r
	}
	for name, c := range map[string]struct {
		nodes                  []api.Responses
		inCrashLoop, isHealthy bool
	}{
		"one request has succeeded":       {nodes: []api.Responses{node(3, 2)}, isHealthy: true},
		"another node had earlier errors": {nodes: []api.Responses{node(9, 0), node(3, 2), {}}, isHealthy: true},
		"another node had later errors":   {nodes: []api.Responses{node(3, 0), node(9, 8)}},
		"an older node has errors":        {nodes: []api.Responses{node(0, 0), node(3, 2)}},
		"clients have given up":           {nodes: []api.Responses{node(30, 0)}},
		"the last error was just now":     {nodes: []api.Responses{node(1, 0), node(3, 2)}},
		"between two crashes":             {nodes: []api.Responses{node(3, 2)}, inCrashLoop: true},
	} {
		var sum api.Responses
		for _, r := range c.nodes {
			sum = health.AddResponses(sum, r)
		}
		traffic := health.Traffic{Routes: map[string]api.Responses{"web": sum}, InCrashLoop: c.inCrashLoop}
		for _, was := range []*api.RouteErrors{nil, {Routes: []string{"web"}}} {
			if got := health.NextRouteErrors(was, traffic, time.Now()); (got == nil) != c.isHealthy {
				t.Errorf("%s: %+v after %+v", name, got, was)
			}
		}
	}
}

func TestBlameForRouteErrors(t *testing.T) {
	fine, broken := api.ResponseCounts{Requests: 50}, api.ResponseCounts{Requests: 50, Errors: 50, Regressions: 50}
	warming := api.ResponseCounts{Requests: 50, Errors: 50, Regressions: 50, Unavailable: 50}
	for name, c := range map[string]struct {
		old, fresh api.ResponseCounts
		after      time.Duration
		held       bool
		final      bool
	}{
		"new tasks fail for a moment":   {fine, broken, 5 * time.Second, true, false},
		"new tasks keep failing":        {fine, broken, 10 * time.Second, true, true},
		"new tasks warm up":             {fine, warming, time.Minute, true, false},
		"new tasks never get ready":     {fine, warming, 2 * time.Minute, true, true},
		"a fix for a broken version":    {broken, fine, time.Minute, false, false},
		"the old tasks fail, too":       {broken, broken, time.Minute, false, false},
		"a client asks for a bad URL":   {fine, api.ResponseCounts{Requests: 1000, Errors: 1000}, time.Minute, false, false},
		"a client provokes some errors": {fine, api.ResponseCounts{Requests: 15, Errors: 15, Regressions: 15}, time.Minute, false, false},
	} {
		start := time.Now()
		traffic := health.Traffic{
			Routes:   map[string]api.Responses{"web": health.AddResponses(steadily(c.old), steadily(c.fresh))},
			NewTasks: map[string]api.Responses{"t2": steadily(c.fresh)}, Rollout: "r1",
		}
		got := health.NextRouteErrors(health.NextRouteErrors(nil, traffic, start), traffic, start.Add(c.after))
		held := got != nil && got.Blame != nil
		if held != c.held || held && (got.Blame.Final != c.final || got.Blame.Task != "t2") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// observeFor shows a Watch and a Rollout the same running service for a minute.
func observeFor(update *swarm.UpdateStatus, reason *api.Reason, routes *api.RouteStatus) (result health.Result, done bool, err error) {
	o := health.Observation{UpdateReason: reason, Routes: routes}
	o.Service.Spec.Labels, o.Service.UpdateStatus = map[string]string{"shoal.http": "web.test"}, update
	o.Tasks = []swarm.Task{{Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}}
	watch, rollout := health.WatchRollout("web", ""), health.NewRollout("web", health.Change{Changed: true})
	for second := range int64(60) {
		_, done, err = watch.Observe(o, time.Unix(second, 0))
		rollout.Observe(o, time.Unix(second, 0))
	}
	return rollout.Result, done, err
}

func TestWaitingForRoutes(t *testing.T) {
	status := func(code api.ReasonCode) *api.RouteStatus {
		return &api.RouteStatus{Reason: api.Reason{Code: code}, Message: "why"}
	}
	updating := &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
	for name, c := range map[string]struct {
		update *swarm.UpdateStatus
		routes *api.RouteStatus
		want   health.Result
	}{
		"serves":                          {nil, nil, health.Succeeded},
		"starts slowly":                   {nil, status(api.ReasonRouteStarting), health.Pending},
		"refuses":                         {nil, status(api.ReasonRouteRefused), health.Failed},
		"the update has yet to fail":      {updating, status(api.ReasonRouteRefused), health.Pending},
		"new tasks are suspected":         {updating, status(api.ReasonRouteErrors), health.Pending},
		"errors that no update is behind": {nil, status(api.ReasonRouteErrors), health.Succeeded},
	} {
		result, done, err := observeFor(c.update, nil, c.routes)
		if result != c.want || done != (c.want != health.Pending) || (err != nil) != (c.want == health.Failed) {
			t.Errorf("%s: result %d, done %v, error %v", name, result, done, err)
		}
	}
}

func TestOnlyRequestedRollbacksSucceed(t *testing.T) {
	for code, fails := range map[api.ReasonCode]bool{api.ReasonTaskFailed: true, api.ReasonRollbackCompleted: false, api.ReasonCanaryEnded: false} {
		_, done, err := observeFor(&swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted}, &api.Reason{Code: code}, nil)
		if !done || errors.As(err, new(health.RolledBackError)) != fails {
			t.Errorf("%s: done %v, error %v", code, done, err)
		}
	}
}

package metrics

import (
	"context"
	"maps"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// all returns a complete set of metrics as the leader would report them. Two tasks share one slot, as they do
// during an update.
func all(context.Context) Facts {
	now := time.Now()
	return Facts{
		EngineUp: true, Images: new(uint64(5)), Session: new(true), Raft: &Raft{Leading: true, Term: 2},
		Usage: &api.NodeUsage{
			CPUs: 2, DiskSize: 10,
			Ports: []api.PortSample{
				{Protocol: "tcp", Port: 80, Service: "web", Connections: 3, Traffic: &api.PortTraffic{Opened: 7, Received: 10}},
				{Protocol: "udp", Port: 80, Service: "web", Untracked: true},
			},
			Tasks: []api.TaskSample{{TaskID: "old", CPUSeconds: 9}, {TaskID: "new", CPUSeconds: 1.5}},
		},
		Tasks: map[string]Task{
			"old": {Service: "web", Slot: "1", State: "running", Healthy: true, Since: now.Add(-time.Hour)},
			"new": {Service: "web", Slot: "1", State: "running", Healthy: true, Restarts: 4, Since: now},
			// The node has not reported any metrics for this task yet.
			"late": {Service: "web", Slot: "2", State: "preparing", Since: now},
		},
		Routes: []Route{
			{Service: "web", Name: "web", Requests: [6]uint64{1, 0, 5}, Durations: map[float64]uint64{.1: 4, 1: 5}, Count: 6, Seconds: 3.5, Open: 2},
			{Service: "web", Name: "api"},
		},
		Paths:       []Path{{api.Path{Kind: api.PathRelay, RTT: time.Second / 4}, "a", "pi"}, {api.Path{Kind: api.PathNone}, "b", "pi"}},
		JobFailures: map[string]uint64{"alerts": 3},
		Cluster:     &Cluster{Sessions: 1, Nodes: map[string]int{"ready": 1}, Services: []Service{{"web", 2, 1}}, Volumes: someVolumes(), Backups: someBackupTargets()},
	}
}

func scrape(t *testing.T, facts func(context.Context) Facts, accept string) (body, kind string) {
	t.Helper()
	r := httptest.NewRequest("GET", "/metrics", nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	New("v1", facts).ServeHTTP(w, r)
	if w.Code != 200 {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.String(), w.Header().Get("Content-Type")
}

// TestConventions checks all metrics with the parser and linter of Prometheus.
func TestConventions(t *testing.T) {
	text, _ := scrape(t, all, "")
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range families {
		if f.GetHelp() == "" {
			t.Errorf("%s has no help", name)
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if strings.Contains(name, "_task_") && l.GetName() != "service" && l.GetName() != "slot" && l.GetName() != "state" {
					t.Errorf("%s has the label %s: tasks are named by service and slot", name, l.GetName())
				}
			}
		}
	}
	cpu := families["shoal_task_cpu_seconds_total"].GetMetric()
	if len(cpu) != 1 || cpu[0].GetCounter().GetValue() != 1.5 {
		t.Errorf("a slot with two tasks has %v, want the newer one's 1.5", cpu)
	}
	if opened := families["shoal_port_connections_opened_total"].GetMetric(); len(opened) != 1 || opened[0].GetCounter().GetValue() != 7 {
		t.Errorf("of two ports, %v is counted, want 7 connections of one", opened)
	}
	if trips := families["shoal_path_round_trip_seconds"].GetMetric(); len(trips) != 1 || trips[0].GetGauge().GetValue() != 0.25 {
		t.Errorf("round trips are %v, want 0.25 s of the one path that works", trips)
	}
	statuses := map[string]float64{}
	for _, m := range families["shoal_http_requests_total"].GetMetric() {
		for _, l := range m.GetLabel() {
			if l.GetName() == "status" {
				statuses[l.GetValue()] += m.GetCounter().GetValue()
			}
		}
	}
	if want := map[string]float64{"none": 1, "2xx": 5, "3xx": 0, "4xx": 0, "5xx": 0}; !maps.Equal(statuses, want) {
		t.Errorf("requests by status are %v, want %v", statuses, want)
	}
	if n := len(families["shoal_port_connections"].GetMetric()); n != 1 {
		t.Errorf("the open connections of %d ports are known, want 1", n)
	}
	if n := len(families["shoal_task_state"].GetMetric()); n != 2 {
		t.Errorf("%d tasks have a state, want 2", n)
	}
}

func TestJobFailures(t *testing.T) {
	if text, _ := scrape(t, all, ""); !strings.Contains(text, "\nshoal_leader_job_failures_total{name=\"alerts\"} 3\n") {
		t.Error(text)
	}
}

func TestOpenMetrics(t *testing.T) {
	text, kind := scrape(t, all, "application/openmetrics-text; version=1.0.0")
	if !strings.HasPrefix(kind, "application/openmetrics-text") || !strings.HasSuffix(text, "# EOF\n") {
		t.Errorf("asked for OpenMetrics, got %s", kind)
	}
}

// TestOutside checks that a node that is not in a cluster reports only the metrics of the daemon and its
// Docker engine.
func TestOutside(t *testing.T) {
	text, _ := scrape(t, func(context.Context) Facts { return Facts{} }, "")
	if !strings.Contains(text, "\nshoal_engine_up 0\n") || strings.Contains(text, "shoal_session") || strings.Contains(text, "shoal_raft") {
		t.Error(text)
	}
}

// BenchmarkScrape measures how long it takes to format the metrics of 100 tasks.
func BenchmarkScrape(b *testing.B) {
	f := Facts{Usage: &api.NodeUsage{}, Tasks: map[string]Task{}}
	for i := range 100 {
		id := strconv.Itoa(i)
		f.Usage.Tasks = append(f.Usage.Tasks, api.TaskSample{TaskID: id})
		f.Tasks[id] = Task{Service: "web", Slot: id, State: "running"}
	}
	m := New("v1", func(context.Context) Facts { return f })
	b.ReportAllocs()
	for b.Loop() {
		m.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil))
	}
}

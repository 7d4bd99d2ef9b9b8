package serviceapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// pastOf mocks the usage history of some nodes, and records the last query.
type pastOf struct {
	usageOf
	answers map[string]api.NodeUsageHistory
	asked   api.UsageHistoryQuestion
}

func (p *pastOf) UsageHistory(_ context.Context, q api.UsageHistoryQuestion, ids []string) map[string]api.NodeUsageHistory {
	p.asked = q
	out := map[string]api.NodeUsageHistory{}
	for _, id := range ids {
		if a, ok := p.answers[id]; ok {
			out[id] = clone(a)
		}
	}
	return out
}

// clone returns a node's response as it would arrive over the network, by encoding and decoding it as JSON.
func clone(a api.NodeUsageHistory) (out api.NodeUsageHistory) {
	text, err := json.Marshal(a)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		panic(err)
	}
	return out
}

// until returns a time series that ends with the given values. All earlier values are unknown.
func until(steps int, last ...float64) api.Series {
	return append(api.NewSeries(steps-len(last)), last...)
}

func TestUsageHistory(t *testing.T) { synctest.Test(t, testUsageHistory) }

func testUsageHistory(t *testing.T) {
	unknown, start := math.NaN(), time.Now()
	w := controltest.New(t)
	stored := func(id, label, value string) *api.Service {
		return &api.Service{Meta: api.Meta{ID: id}, Spec: controltest.Spec(id, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{label: value} })}
	}
	w.Put(stored("web", api.HTTPLabel, "a.test"), stored("shop", api.StackLabel, "shop"), &api.Node{Meta: api.Meta{ID: "node2"}})
	time.Sleep(5*time.Hour - 35*time.Second)
	w.Put(stored("new", "a", "b"))
	time.Sleep(7 * time.Second)
	w.Put(&api.Node{Meta: api.Meta{ID: "node3"}})
	time.Sleep(35 * time.Second)
	// The last sampling interval ended 7 s ago. In the interval before that, node2 took no measurements and
	// node3 joined the cluster.
	past := &pastOf{answers: map[string]api.NodeUsageHistory{
		"node1": {Services: []api.ServiceUsageHistory{
			{ID: "web", CPU: until(240, 1, unknown, 1), Memory: until(240, 10, unknown, 10), Tasks: until(240, 2, unknown, 1), Requests: until(240, 30, 10, 10), Errors: until(240, 1, 0, 0), Latency: until(240, 0.2, 0.1, 0.1)},
			{ID: "removed", CPU: until(240, 7)},
		}},
		"node2": {Services: []api.ServiceUsageHistory{
			{ID: "web", CPU: until(240, 0.5, unknown, unknown), Tasks: until(240, 1, unknown, unknown), Requests: until(240, 10, unknown, unknown), Latency: until(240, 0.6, unknown, unknown)},
		}, Gaps: []int{238, 9999, -1}},
		"node3": {Gaps: func() (all []int) {
			for i := range 238 {
				all = append(all, i)
			}
			return all
		}()},
	}}
	w.Usage = past
	got, err := serviceapi.UsageHistory(t.Context(), w.Control, "web")
	if err != nil || len(got.Services) != 1 || got.Missing != nil {
		t.Fatalf("%+v (%v)", got, err)
	}
	if !got.Start.Equal(start.Add(4*time.Hour)) || got.Step != 15*time.Second || past.asked.Ended != 7*time.Second || past.asked.Service != "web" {
		t.Errorf("steps of %s from %s; the question was %+v", got.Step, got.Start, past.asked)
	}
	web := got.Services[0]
	for name, c := range map[string]struct {
		got  api.Series
		want []float64
	}{
		"CPU": {web.CPU, []float64{0, 1.5, unknown, 1}}, "memory": {web.Memory, []float64{0, 10, unknown, 10}}, "tasks": {web.Tasks, []float64{0, 3, unknown, 1}},
		"connections": {web.Connections, []float64{0, 0, unknown, 0}}, "requests": {web.Requests, []float64{0, 40, 10, 10}}, "latency": {web.Latency, []float64{unknown, 0.3, 0.1, 0.1}},
	} {
		if len(c.got) != 240 {
			t.Fatalf("%s has %d steps", name, len(c.got))
		}
		if !slices.EqualFunc(c.got[236:], c.want, func(a, b float64) bool { return math.IsNaN(a) && math.IsNaN(b) || math.Abs(a-b) < 1e-9 }) {
			t.Errorf("%s: %v, want %v", name, c.got[236:], c.want)
		}
	}
	if got, err = serviceapi.UsageHistory(t.Context(), w.Control, "new"); err != nil || !math.IsNaN(got.Services[0].CPU[200]) || got.Services[0].CPU[239] != 0 || got.Services[0].Requests != nil {
		t.Errorf("a new service without tasks has CPU %v at the end (%v)", got.Services[0].CPU[235:], err)
	}
	if _, err := serviceapi.UsageHistory(t.Context(), w.Control, "nosuch"); !errdefs.IsNotFound(err) {
		t.Errorf("an unknown service: %v", err)
	}

	// Now query the usage history of all services.
	past.answers = map[string]api.NodeUsageHistory{"node1": {Services: []api.ServiceUsageHistory{{ID: "shop", CPU: until(30, 2)}}}}
	got, err = serviceapi.UsageHistory(t.Context(), w.Control, "")
	if err != nil || len(got.Services) != 3 || got.Services[1].Name != "shop" || got.Services[1].CPU[29] != 2 || !math.IsNaN(got.Services[2].CPU[29]) || got.Services[2].Tasks != nil || got.Services[2].Requests != nil {
		t.Errorf("all services: %+v (%v)", got, err)
	}
	if !slices.Equal(got.Missing, []string{"node2", "node3"}) {
		t.Errorf("missing are %q", got.Missing)
	}
	limited := w.WithToken(api.TokenRequest{Name: "viewer", Role: access.View, Stacks: []string{"shop"}})
	if got, err = serviceapi.UsageHistory(t.Context(), limited, ""); err != nil || len(got.Services) != 1 || got.Services[0].ID != "shop" || got.Services[0].CPU[29] != 2 {
		t.Errorf("for a stack's token there are %+v (%v)", got.Services, err)
	}
	if _, err = serviceapi.UsageHistory(t.Context(), limited, "web"); !errdefs.IsNotFound(err) {
		t.Errorf("a service of others: %v", err)
	}
}

// BenchmarkUsageHistory measures merging the usage history of 1,000 services from 20 nodes.
func BenchmarkUsageHistory(b *testing.B) {
	w := controltest.New(&testing.T{})
	past := &pastOf{answers: map[string]api.NodeUsageHistory{}}
	for i := range 1000 {
		id := api.NewID()
		w.Put(&api.Service{Meta: api.Meta{ID: id}, Spec: controltest.Spec(fmt.Sprint("service-", i))})
		for n := range 3 {
			node := fmt.Sprint("node", (i+n)%20)
			s := api.ServiceUsageHistory{ID: id, CPU: api.NewSeries(30), Memory: api.NewSeries(30)}
			for step := range 30 {
				s.CPU.Add(step, float64(i+step)/1234)
				s.Memory.Add(step, 123456789*float64(step+1))
			}
			a := past.answers[node]
			a.Services = append(a.Services, s)
			past.answers[node] = a
		}
	}
	for n := range 20 {
		w.Put(&api.Node{Meta: api.Meta{ID: fmt.Sprint("node", n)}})
	}
	w.Usage = past
	size := 0
	for b.Loop() {
		got, err := serviceapi.UsageHistory(context.Background(), w.Control, "")
		if err != nil || len(got.Services) != 1000 {
			b.Fatal(err)
		}
		text, err := json.Marshal(got)
		if err != nil {
			b.Fatal(err)
		}
		size = len(text)
	}
	b.ReportMetric(float64(size), "B/answer")
}

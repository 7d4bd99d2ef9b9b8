package usage

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const step = api.HistoryStep

// ask returns the last steps of a service's usage history, up to the time end.
func ask(t *testing.T, h *History, now, end time.Duration, steps int, service string) (api.ServiceUsageHistory, []int) {
	t.Helper()
	got, err := h.answer(now, api.UsageHistoryQuestion{Service: service, Steps: steps, Step: step, Ended: now - end})
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Services) == 0 {
		return api.ServiceUsageHistory{}, got.Gaps
	}
	return got.Services[0], got.Gaps
}

func same(got api.Series, want ...float64) bool {
	return slices.EqualFunc(got, want, func(a, b float64) bool {
		return math.IsNaN(a) && math.IsNaN(b) || math.Abs(a-b) < 1e-6*max(1, math.Abs(b))
	})
}

var unknown = math.NaN()

func web(task string, cpu float64, memory uint64) load {
	return load{service: "web", task: task, cpuSeconds: cpu, memory: memory, connections: 2}
}

// TestHistory checks that a task's resource usage stays in the history of its service after the task has exited.
func TestHistory(t *testing.T) {
	h := NewHistory()
	h.add(1*step, []load{web("a", 1000, 10)}, nil, nil)
	h.add(2*step, []load{web("a", 1015, 10)}, nil, nil)                   // one core
	h.add(3*step, []load{web("a", 1030, 10), web("b", 7.5, 5)}, nil, nil) // b is new, so it used half a core
	h.add(4*step, []load{web("b", 15, 5)}, nil, nil)                      // a has exited
	h.add(5*step, nil, nil, nil)                                          // b has exited too
	got, gaps := ask(t, h, 5*step, 5*step, 5, "web")
	if !slices.Equal(gaps, []int{0}) {
		t.Errorf("gaps %v, want the time before the first measurement", gaps)
	}
	if !same(got.CPU, unknown, 1, 1.5, 0.5, unknown) || !same(got.Memory, unknown, 10, 15, 5, unknown) ||
		!same(got.Tasks, unknown, 1, 2, 1, unknown) || !same(got.Connections, unknown, 2, 4, 2, unknown) {
		t.Errorf("got %+v", got)
	}
	if all, _ := ask(t, h, 5*step, 5*step, 5, ""); all.ID != "web" || !same(all.CPU, unknown, 1, 1.5, 0.5, unknown) || all.Tasks != nil || all.Requests != nil {
		t.Errorf("of all services: %+v", all)
	}
	if other, _ := ask(t, h, 5*step, 5*step, 5, "other"); other.ID != "" {
		t.Errorf("another service has %+v", other)
	}
}

// TestHistorySteps checks that no usage is lost when the steps of a query are not aligned with the measurements.
func TestHistorySteps(t *testing.T) {
	h := NewHistory()
	for i, cpu := range []float64{0, 15, 15, 15, 15} { // one core in the first interval
		h.add(time.Duration(i+1)*step, []load{web("a", cpu, 10)}, nil, nil)
	}
	got, gaps := ask(t, h, 5*step, 5*step-5*time.Second, 4, "web")
	if !same(got.CPU, 1, 1./3, 0, 0) || len(gaps) > 0 {
		t.Errorf("CPU %v, gaps %v", got.CPU, gaps)
	}
	// The last measurement stays valid until the next measurement is overdue, but not forever.
	got, gaps = ask(t, h, 7*step, 7*step, 3, "web")
	if !same(got.Memory, 10, 10, 10) || len(gaps) > 0 {
		t.Errorf("memory %v, gaps %v", got.Memory, gaps)
	}
	if got, gaps = ask(t, h, 9*step, 9*step, 3, "web"); !same(got.Memory, 10, unknown, unknown) || !slices.Equal(gaps, []int{1, 2}) {
		t.Errorf("when measuring has stopped: memory %v, gaps %v", got.Memory, gaps)
	}
}

// TestHistoryGaps checks that the history invents no values for the time in which the machine was paused, or
// in which the node did not know its tasks.
func TestHistoryGaps(t *testing.T) {
	h := NewHistory()
	h.add(1*step, []load{web("a", 0, 10)}, nil, nil)
	h.add(2*step, []load{web("a", 15, 10)}, nil, nil)
	h.add(6*step, []load{web("a", 75, 10)}, nil, nil) // one core during the whole time
	got, gaps := ask(t, h, 6*step, 6*step, 5, "web")
	if !same(got.CPU, 1, unknown, unknown, unknown, 1) || !slices.Equal(gaps, []int{1, 2, 3}) {
		t.Errorf("after a pause: CPU %v, gaps %v", got.CPU, gaps)
	}
	h.interrupt()
	h.add(7*step, []load{web("a", 90, 10), web("old", 1e6, 10)}, nil, nil)
	h.add(8*step, []load{web("a", 105, 10), web("old", 1e6, 10)}, nil, nil)
	if got, gaps = ask(t, h, 8*step, 8*step, 3, "web"); !same(got.CPU, 1, unknown, 1) || !slices.Equal(gaps, []int{1}) {
		t.Errorf("after an interruption: CPU %v, gaps %v", got.CPU, gaps)
	}
}

// TestHistoryIsBounded checks that the history stays limited in size after a day of measurements.
func TestHistoryIsBounded(t *testing.T) {
	h := NewHistory()
	now := step
	for range int(24 * time.Hour / step) {
		h.add(now, []load{web("a", now.Seconds(), 10)}, nil, nil)
		now += step
	}
	now -= step
	if len(h.measured) != maxMeasurements || cap(h.measured) > 2*maxMeasurements {
		t.Errorf("%d measurements, room for %d", len(h.measured), cap(h.measured))
	}
	q := api.UsageHistoryQuestion{Steps: int(api.HistorySpan / step), Step: step, Ended: step - time.Millisecond}
	got, err := h.answer(now+step-time.Millisecond, q)
	if err != nil || len(got.Gaps) > 0 || len(got.Services) != 1 || slices.ContainsFunc(got.Services[0].CPU, math.IsNaN) {
		t.Errorf("the last hour has gaps %v (%v)", got.Gaps, err)
	}
	for _, q := range []api.UsageHistoryQuestion{{}, {Steps: 1}, {Steps: maxSteps + 1, Step: step}, {Steps: 1, Step: 1}, {Steps: 2, Step: math.MaxInt64}, {Steps: 1, Step: step, Ended: -1}, {Steps: 1, Step: step, Ended: math.MaxInt64}} {
		if _, err := h.answer(now, q); err == nil {
			t.Errorf("the question %+v was answered", q)
		}
	}
}

// TestHistoryRequests checks that neither removing a route of a service nor a restart of the reverse proxy
// shows up as a spike in requests.
func TestHistoryRequests(t *testing.T) {
	bounds := []time.Duration{10 * time.Millisecond, 100 * time.Millisecond}
	route := func(name string, ok, errs, slow uint64) RouteCounts {
		return RouteCounts{Service: "web", Route: name, Requests: ok + errs + slow, Errors: errs, Durations: []uint64{ok + errs, slow, 0}}
	}
	h := NewHistory()
	h.add(1*step, nil, []RouteCounts{route("a", 1000, 0, 0), route("b", 9000, 0, 0)}, bounds)
	h.add(2*step, nil, []RouteCounts{route("a", 1135, 15, 0), route("b", 9000, 0, 0)}, bounds)
	h.add(3*step, nil, []RouteCounts{route("a", 1135, 15, 150)}, bounds)
	h.add(4*step, nil, nil, bounds) // the reverse proxy did not respond
	h.add(5*step, nil, []RouteCounts{route("a", 30, 0, 0)}, bounds)
	got, _ := ask(t, h, 5*step, 5*step, 4, "web")
	if !same(got.Requests, 10, 10, unknown, 1) || !same(got.Errors, 1, 0, unknown, 0) {
		t.Errorf("requests %v, errors %v", got.Requests, got.Errors)
	}
	if !same(got.Latency, 0.0095, 0.0955, unknown, 0.0095) {
		t.Errorf("latency %v", got.Latency)
	}
	if !same(got.CPU, unknown, unknown, unknown, unknown) {
		t.Errorf("CPU without tasks: %v", got.CPU)
	}
}

// TestRecord records usage from fake kernel files, in simulated time. The node gets its state some time after
// its daemon has started.
func TestRecord(t *testing.T) {
	root := kernel(t, map[string]string{
		"proc/7/cgroup": "0::/docker/" + container + "\n",
		"sys/fs/cgroup/docker/" + container + "/cpu.stat": "usage_usec 99000000\n", "sys/fs/cgroup/docker/" + container + "/memory.current": "500\n",
		"sys/fs/cgroup/docker/" + container + "/memory.stat": "inactive_file 100\n",
	})
	synctest.Test(t, func(t *testing.T) {
		var state atomic.Pointer[api.NodeState]
		s := New(Config{Root: root, State: state.Load})
		s.Report([]api.TaskReport{report("t", swarm.TaskStateRunning, container, 7)})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- s.Record(ctx) }()
		time.Sleep(2*step + time.Second)
		state.Store(&api.NodeState{Tasks: map[string]*api.Assignment{"t": {Task: &api.Task{ServiceID: "web"}}}})
		time.Sleep(step)
		if err := os.WriteFile(filepath.Join(root, "sys/fs/cgroup/docker", container, "cpu.stat"), []byte("usage_usec 102000000\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(step)
		got, err := s.History(api.UsageHistoryQuestion{Service: "web", Steps: 4, Step: step, Ended: time.Second})
		if err != nil || len(got.Services) != 1 || !same(got.Services[0].CPU, unknown, unknown, unknown, 0.2) || !same(got.Services[0].Memory, unknown, unknown, unknown, 400) {
			t.Errorf("got %+v (%v)", got, err)
		}
		if !reflect.DeepEqual(s.last, api.NodeUsage{}) {
			t.Error("the history replaced the sample that others share")
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

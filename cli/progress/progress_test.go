package progress

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func replicatedService(n uint64, monitor time.Duration) swarm.Service {
	return swarm.Service{Spec: swarm.ServiceSpec{
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}},
		UpdateConfig: &swarm.UpdateConfig{Monitor: monitor},
	}}
}

// task returns a task with the given slot, state, desired state and error.
func task(slot int, state, desired swarm.TaskState, err ...string) swarm.Task {
	return swarm.Task{
		ID: fmt.Sprintf("t%d%s", slot, state), Slot: slot, NodeID: "n1", DesiredState: desired,
		Status: swarm.TaskStatus{State: state, Err: strings.Join(err, ""), Timestamp: start},
	}
}

const (
	running   = swarm.TaskStateRunning
	failed    = swarm.TaskStateFailed
	shutdown  = swarm.TaskStateShutdown
	ready     = swarm.TaskStateReady
	preparing = swarm.TaskStatePreparing
)

func TestReplicatedFrames(t *testing.T) {
	tests := []struct {
		name  string
		tasks []swarm.Task
		down  map[string]bool
		want  []string
	}{
		{
			name: "nothing yet",
			want: []string{"overall progress: 0 out of 3 tasks", "1/3:", "2/3:", "3/3:"},
		},
		{
			name:  "on their way",
			tasks: []swarm.Task{task(1, running, running), task(3, preparing, running), task(2, swarm.TaskStateNew, running)},
			want:  []string{"overall progress: 1 out of 3 tasks", "1/3: running", "2/3: new", "3/3: preparing"},
		},
		{
			name:  "the error of the last attempt stays while the next one starts",
			tasks: []swarm.Task{task(1, failed, shutdown, "no such\nfile"), task(1, ready, running)},
			want:  []string{"overall progress: 0 out of 3 tasks", `1/3: ready     "no such file"`, "2/3:", "3/3:"},
		},
		{
			name:  "an error is forgotten when the task runs after all",
			tasks: []swarm.Task{task(1, failed, shutdown, "boom"), task(1, running, running)},
			want:  []string{"overall progress: 1 out of 3 tasks", "1/3: running", "2/3:", "3/3:"},
		},
		{
			name:  "failed and not replaced yet",
			tasks: []swarm.Task{task(2, failed, shutdown, "boom"), task(1, running, running)},
			want:  []string{"overall progress: 1 out of 3 tasks", "1/3: running", `2/3: failed    "boom"`, "3/3:"},
		},
		{
			name:  "slots that go away do not count",
			tasks: []swarm.Task{task(1, running, swarm.TaskStateRemove), task(2, running, running), task(4, running, running), task(5, running, running)},
			want:  []string{"overall progress: 3 out of 3 tasks", "1/3: running", "2/3: running", "3/3: running"},
		},
		{
			name:  "what a node that is down last said does not count",
			tasks: []swarm.Task{task(1, running, running)},
			down:  map[string]bool{"n1": true},
			want:  []string{"overall progress: 0 out of 3 tasks", "1/3:", "2/3:", "3/3:"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f, done, err := health.WatchRollout("web", "").Observe(health.Observation{Service: replicatedService(3, 0), Tasks: test.tasks, Down: test.down}, start)
			if done || err != nil {
				t.Fatalf("ended: %v", err)
			}
			f.Verify = ""
			if diff := cmp.Diff(test.want, plain(Screen(f, 40, 24))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// plain removes trailing blanks from lines.
func plain(lines []string) []string {
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " ")
	}
	return lines
}

func TestGlobalFrames(t *testing.T) {
	service := swarm.Service{Spec: swarm.ServiceSpec{Mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}}}
	f, _, _ := health.WatchRollout("g", "").Observe(health.Observation{Service: service}, start)
	if got := f.Overall[0]; got != "overall progress: waiting for new tasks" {
		t.Error(got)
	}
	a, b := task(0, running, running), task(0, preparing, running)
	a.NodeID, b.NodeID = "bbbbbbbbbbbbbbbb", "aaaaaaaaaaaaaaaa"
	f, _, _ = health.WatchRollout("g", "").Observe(health.Observation{Service: service, Tasks: []swarm.Task{a, b}}, start)
	want := []string{"overall progress: 1 out of 2 tasks", "aaaaaaaaaaaa: preparing", "bbbbbbbbbbbb: running"}
	if diff := cmp.Diff(want, plain(Screen(f, 40, 24))); diff != "" {
		t.Error(diff)
	}
}

func TestJobFrames(t *testing.T) {
	total, concurrent := uint64(3), uint64(2)
	service := swarm.Service{
		Spec:      swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &concurrent, TotalCompletions: &total}}},
		JobStatus: &swarm.JobStatus{JobIteration: swarm.Version{Index: 9}},
	}
	job := func(slot int, state swarm.TaskState, iteration uint64) swarm.Task {
		tk := task(slot, state, swarm.TaskStateComplete)
		tk.JobIteration = &swarm.Version{Index: iteration}
		return tk
	}
	w := health.WatchRollout("j", "")
	f, done, err := w.Observe(health.Observation{Service: service, Tasks: []swarm.Task{
		job(0, swarm.TaskStateComplete, 9), job(1, running, 9), job(2, swarm.TaskStateComplete, 8),
	}}, start)
	want := []string{"job progress: 1 out of 3 complete", "active tasks: 1 out of 2 tasks", "2/3: running"}
	if diff := cmp.Diff(want, plain(Screen(f, 40, 24))); done || err != nil || diff != "" {
		t.Error(done, err, diff)
	}
	f, done, err = w.Observe(health.Observation{Service: service, Tasks: []swarm.Task{
		job(0, swarm.TaskStateComplete, 9), job(1, swarm.TaskStateComplete, 9), job(2, swarm.TaskStateComplete, 9),
	}}, start)
	if lines := Screen(f, 40, 24); !done || err != nil || lines[len(lines)-1] != "job complete" {
		t.Error(done, err, lines)
	}
}

// look is one step of TestConvergence. It holds the elapsed time, how many of the two tasks are running, and
// the state of the update.
type look struct {
	after    time.Duration
	run      int
	update   swarm.UpdateState
	failures int    // The number of tasks in which the update has failed.
	want     string // The expected "verify:" line of the progress output.
	done     bool
	err      string
}

func TestConvergence(t *testing.T) {
	const waiting = "verify: Waiting %d seconds to verify that tasks are stable..."
	tests := []struct {
		name    string
		monitor time.Duration
		looks   []look
	}{
		{name: "stable for the default window", looks: []look{
			{after: 0, run: 1},
			{after: 1 * time.Second, run: 2, want: fmt.Sprintf(waiting, 5)},
			{after: 5900 * time.Millisecond, run: 2, want: fmt.Sprintf(waiting, 1)},
			{after: 6 * time.Second, run: 2, want: "verify: Service web converged", done: true},
		}},
		{name: "the service's own window", monitor: time.Second, looks: []look{
			{after: 0, run: 2, want: fmt.Sprintf(waiting, 1)},
			{after: time.Second, run: 2, want: "verify: Service web converged", done: true},
		}},
		{name: "a failure starts the window again", monitor: 2 * time.Second, looks: []look{
			{after: 0, run: 2, want: fmt.Sprintf(waiting, 2)},
			{after: time.Second, run: 1, want: "verify: Detected task failure"},
			{after: 2 * time.Second, run: 1, want: "verify: Detected task failure"},
			{after: 3 * time.Second, run: 2, want: fmt.Sprintf(waiting, 2)},
			{after: 5 * time.Second, run: 2, want: "verify: Service web converged", done: true},
		}},
		{name: "a paused update is a failure", looks: []look{
			{after: 0, run: 1, update: swarm.UpdateStateUpdating},
			{after: 1, run: 1, update: swarm.UpdateStatePaused, done: true, err: "service update paused: why"},
		}},
		{name: "a paused rollback is a failure", looks: []look{
			{after: 0, run: 1, update: swarm.UpdateStateRollbackPaused, done: true, err: "service rollback paused: why"},
		}},
		{name: "a rollback under way has not converged, whatever runs", monitor: time.Second, looks: []look{
			{after: 0, run: 2, update: swarm.UpdateStateRollbackStarted},
			{after: 9 * time.Second, run: 2, update: swarm.UpdateStateRollbackStarted},
			{after: 10 * time.Second, run: 2, update: swarm.UpdateStateRollbackCompleted, want: fmt.Sprintf(waiting, 5)},
			{after: 15 * time.Second, run: 2, update: swarm.UpdateStateRollbackCompleted, want: "verify: Service web converged", done: true},
		}},
		{name: "an update that goes on over failures ends", looks: []look{
			{after: 0, run: 1, update: swarm.UpdateStateUpdating},
			{
				after: 1, run: 1, update: swarm.UpdateStateCompleted, failures: 1, done: true,
				err: "service updated, but not all of its tasks are running: why",
			},
		}},
		{name: "an update ends before all tasks run that it did not replace", looks: []look{
			{after: 0, run: 1, update: swarm.UpdateStateUpdating},
			{after: 1, run: 1, update: swarm.UpdateStateCompleted, want: "verify: Service web updated, not all of its tasks are running", done: true},
		}},
		{name: "the update before this one says nothing", looks: []look{
			{after: 0, run: 1, update: swarm.UpdateStateCompleted},
			{after: 1, run: 1, update: swarm.UpdateStateCompleted},
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := health.WatchRollout("web", "")
			for i, l := range test.looks {
				o := health.Observation{Service: replicatedService(2, test.monitor)}
				if l.update != "" {
					o.Service.UpdateStatus = &swarm.UpdateStatus{State: l.update, Message: "why"}
					o.UpdateReason = &api.Reason{Failures: l.failures}
				}
				for slot := range l.run {
					o.Tasks = append(o.Tasks, task(slot+1, running, running))
				}
				f, done, err := w.Observe(o, start.Add(l.after))
				if done != l.done || fmt.Sprint(err) != orNil(l.err) {
					t.Fatalf("look %d: done %v, error %v", i, done, err)
				}
				if got := strings.Join(health.VerifyLines(f), "\n"); got != l.want {
					t.Errorf("look %d: %q, want %q", i, got, l.want)
				}
			}
		})
	}
}

func orNil(s string) string {
	if s == "" {
		return "<nil>"
	}
	return s
}

func slots(n int, state string) []health.Slot {
	var list []health.Slot
	for i := range n {
		list = append(list, health.Slot{Label: fmt.Sprintf("%d/%d", i+1, n), State: state, Step: health.Steps})
	}
	return list
}

func TestScreenFits(t *testing.T) {
	f := health.Frame{Overall: []string{"overall progress: 99 out of 100 tasks"}, Slots: slots(100, "running"), Verify: "Waiting", Remaining: time.Second}
	f.Slots[70] = health.Slot{Label: "71/100", State: "ready", Err: "a very long error that goes on and on until the end of the line and beyond"}
	f.Slots[80] = health.Slot{Label: "81/100", State: "preparing", Step: 6}
	f.Note = "rollback: " + strings.Repeat("a reason ", 20)
	for _, size := range []struct{ width, height int }{{80, 24}, {40, 8}, {20, 3}, {200, 200}, {1, 1}} {
		lines := Screen(f, size.width, size.height)
		if size.height > 4 && len(lines) >= size.height {
			t.Errorf("%d lines on a terminal of %d", len(lines), size.height)
		}
		for _, line := range lines {
			if size.width > 1 && len([]rune(line)) > size.width {
				t.Errorf("%q is wider than %d", line, size.width)
			}
		}
	}
	f.Note = "rollback: a reason that has more than a single line"
	want := []string{
		"overall progress: 99 out of 100 tasks",
		"rollback: a reason that has more than a single",
		"line",
		` 71/100: ready     "a very long error that goes o…`,
		" 81/100: preparing",
		"and 98 tasks: 98 running, 0 not running yet",
		"verify: Waiting 1 seconds to verify that tasks ar…",
	}
	if diff := cmp.Diff(want, plain(Screen(f, 50, 12))); diff != "" {
		t.Error(diff)
	}
}

func TestBars(t *testing.T) {
	for _, test := range []struct {
		state string
		step  int
		want  string
	}{
		{"", 0, "1/1:          "},
		{"new", 1, "1/1: new       [====>                                             ]"},
		{"running", 9, "1/1: running   [=================================================>]"},
		{"failed", 0, "1/1: failed    [                                                  ]"},
	} {
		if got := slotLine(health.Slot{Label: "1/1", State: test.state, Step: test.step}, 3, 80); strings.TrimRight(got, " ") != strings.TrimRight(test.want, " ") {
			t.Errorf("got  %q\nwant %q", got, test.want)
		}
	}
}

func TestChangesSaysOnlyWhatIsNew(t *testing.T) {
	var out bytes.Buffer
	d := NewDisplay(&out)
	w := health.WatchRollout("web", "")
	service := replicatedService(2, time.Second)
	for _, step := range []struct {
		after time.Duration
		tasks []swarm.Task
	}{
		{0, nil},
		{0, []swarm.Task{task(1, preparing, running), task(2, preparing, running)}},
		{0, []swarm.Task{task(1, preparing, running), task(2, preparing, running)}},
		{0, []swarm.Task{task(1, running, running), task(2, failed, shutdown, "boom"), task(2, ready, running)}},
		{0, []swarm.Task{task(1, running, running), task(2, failed, shutdown, "boom"), task(2, ready, running)}},
		{0, []swarm.Task{task(1, running, running), task(2, running, running)}},
		{500 * time.Millisecond, []swarm.Task{task(1, running, running), task(2, running, running)}},
		{time.Second, []swarm.Task{task(1, running, running), task(2, running, running)}},
	} {
		f, _, err := w.Observe(health.Observation{Service: service, Tasks: step.tasks}, start.Add(step.after))
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Show(f); err != nil {
			t.Fatal(err)
		}
	}
	want := `overall progress: 0 out of 2 tasks
1/2: preparing
2/2: preparing
overall progress: 1 out of 2 tasks
1/2: running
2/2: ready "boom"
overall progress: 2 out of 2 tasks
2/2: running
verify: Waiting 1 seconds to verify that tasks are stable...
verify: Service web converged
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

// TestControlCharacters checks that control characters in task data are escaped, so that only the progress
// display itself can move the cursor.
func TestControlCharacters(t *testing.T) {
	const odd = "x\nFALSE\x1b[2J\u009b\u202e"
	f := health.Frame{Overall: []string{odd}, Note: odd, Verify: odd, Slots: []health.Slot{{Label: odd, State: odd, Err: odd}}}
	tasks := []swarm.Task{
		{ID: "a", NodeID: "n", ServiceID: odd, Slot: 1, DesiredState: swarm.TaskStateRunning},
		{ID: "b", ServiceID: odd, Slot: 1, Status: swarm.TaskStatus{State: odd, Err: odd}},
	}
	var drain bytes.Buffer
	if _, err := NewDrain(&drain).Show("n", tasks, nil); err != nil {
		t.Fatal(err)
	}
	for _, line := range slices.Concat(Screen(f, 200, 24), health.Changes(health.Frame{}, f), strings.Split(strings.TrimSpace(drain.String()), "\n")) {
		if strings.ContainsFunc(line, visible.IsControl) || strings.HasPrefix(line, "FALSE") {
			t.Errorf("%q", line)
		}
	}
}

func TestRepaint(t *testing.T) {
	tests := []struct {
		name        string
		before, now []string
		width       int
		want        string
	}{
		{"first", nil, []string{"a", "b"}, 80, "\ra\x1b[K\n\rb\x1b[K\n"},
		{"again", []string{"a", "b"}, []string{"c"}, 80, "\x1b[2A\rc\x1b[K\n\x1b[J"},
		{"after the window got narrow", []string{"abcdef"}, []string{"x"}, 3, "\x1b[2A\rx\x1b[K\n\x1b[J"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := repaint(test.before, test.now, test.width); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// TestEndOfWaiting feeds the same service state to the progress watch for up to a minute, and checks whether
// the watch finishes and with which result.
func TestEndOfWaiting(t *testing.T) {
	const complete = swarm.TaskStateComplete
	gone, did := task(1, failed, shutdown, "task: non-zero exit (1)"), task(1, complete, shutdown)
	const lost = "1 of the service's tasks exited and will not be restarted: "
	policy := func(condition swarm.RestartPolicyCondition, delay time.Duration) *swarm.RestartPolicy {
		return &swarm.RestartPolicy{Condition: condition, Delay: &delay}
	}
	global, globalJob := swarm.ServiceMode{Global: &swarm.GlobalService{}}, swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
	const nowhere = "No node is currently eligible to run a task of web; see 'shoal service explain web'"
	for name, c := range map[string]struct {
		want   uint64
		mode   swarm.ServiceMode
		policy *swarm.RestartPolicy
		update swarm.UpdateState
		tasks  []swarm.Task
		ends   string // The expected final message or error. Empty means that the watch is still waiting.
	}{
		"lost":                              {want: 2, tasks: []swarm.Task{gone, task(2, running, running)}, ends: lost + "task: non-zero exit (1)"},
		"tried again":                       {want: 2, tasks: []swarm.Task{gone, task(1, ready, ready), task(2, running, running)}},
		"others are still starting":         {want: 2, tasks: []swarm.Task{gone, task(2, preparing, running)}},
		"an update tells itself":            {want: 2, tasks: []swarm.Task{gone, task(2, running, running)}, update: swarm.UpdateStateUpdating},
		"none wanted":                       {ends: "Service web converged"},
		"no node of a global service":       {mode: global, ends: nowhere},
		"no node of a global job":           {mode: globalJob, ends: nowhere},
		"did its work":                      {want: 1, tasks: []swarm.Task{did}, policy: policy("on-failure", 0), ends: "Service web converged"},
		"did its work, once":                {want: 1, tasks: []swarm.Task{did}, policy: policy("none", 0), ends: "Service web converged"},
		"did its work, on its node":         {mode: global, tasks: []swarm.Task{did}, policy: policy("none", 0), ends: "Service web converged"},
		"one did, one does":                 {want: 2, tasks: []swarm.Task{did, task(2, running, running)}, policy: policy("none", 0), ends: "Service web converged"},
		"did its work for an earlier scale": {want: 1, tasks: []swarm.Task{did, task(1, preparing, running)}, policy: policy("none", 0)},
		"a timer between two runs":          {want: 1, tasks: []swarm.Task{did, task(1, preparing, ready)}, policy: policy("any", time.Hour), ends: "Service web converged"},
		"a timer whose run begins":          {want: 1, tasks: []swarm.Task{did, task(1, preparing, running)}, policy: policy("any", time.Hour)},
		"completes again and again":         {want: 1, tasks: []swarm.Task{did, task(1, preparing, ready)}, policy: policy("any", time.Second)},
		"completed too often":               {want: 1, tasks: []swarm.Task{did}, ends: lost + "complete"},
		"stopped on its node":               {mode: global, tasks: []swarm.Task{task(0, shutdown, shutdown)}, ends: nowhere},
	} {
		t.Run(name, func(t *testing.T) {
			service := replicatedService(c.want, time.Second)
			if c.mode != (swarm.ServiceMode{}) {
				service.Spec.Mode = c.mode
				service.JobStatus = &swarm.JobStatus{}
			}
			service.Spec.TaskTemplate.RestartPolicy = c.policy
			if c.update != "" {
				service.UpdateStatus = &swarm.UpdateStatus{State: c.update}
			}
			w, got := health.WatchRollout("web", ""), ""
			for second := range 60 {
				f, done, err := w.Observe(health.Observation{Service: service, Tasks: c.tasks}, start.Add(time.Duration(second)*time.Second))
				if err != nil {
					got = err.Error()
				} else if done {
					got = f.Verify
				}
				if done {
					break
				}
			}
			if got != c.ends {
				t.Errorf("ends with %q, want %q", got, c.ends)
			}
		})
	}
}

// TestUnstable checks the progress message for a service whose tasks were running and then failed or completed.
func TestUnstable(t *testing.T) {
	for state, want := range map[swarm.TaskState]string{
		failed:                  "Detected task failure",
		swarm.TaskStateComplete: "A task completed and will be restarted",
	} {
		w := health.WatchRollout("web", "")
		service := replicatedService(1, 0)
		if _, _, err := w.Observe(health.Observation{Service: service, Tasks: []swarm.Task{task(1, running, running)}}, start); err != nil {
			t.Fatal(err)
		}
		f, _, err := w.Observe(health.Observation{Service: service, Tasks: []swarm.Task{task(1, state, shutdown), task(1, ready, ready)}}, start.Add(time.Second))
		if err != nil || f.Verify != want {
			t.Errorf("%s: %q, %v; want %q", state, f.Verify, err, want)
		}
	}
}

package orchestrator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// scheduled returns an option that turns a service into a scheduled job and adds the given labels, such as
// "shoal.schedule.overlap=replace".
func scheduled(schedule string, labels ...string) option {
	return func(s *swarm.ServiceSpec) {
		one := uint64(1)
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &one, TotalCompletions: &one}}
		s.Labels = map[string]string{api.ScheduleLabel: schedule}
		for _, l := range labels {
			name, value, _ := strings.Cut(l, "=")
			s.Labels[name] = value
		}
	}
}

// starts records when the first task of each job run was started, and which tasks each run had. It must be
// called before the service is created.
func (w *world) starts(fate string) (at map[uint64]time.Time, tasks map[uint64]map[string]bool) {
	at, tasks = map[uint64]time.Time{}, map[uint64]map[string]bool{}
	w.fate = func(t *api.Task, _ string) string {
		if t.Iteration == nil {
			return fate
		}
		if tasks[*t.Iteration] == nil {
			at[*t.Iteration], tasks[*t.Iteration] = time.Now().UTC(), map[string]bool{}
		}
		tasks[*t.Iteration][t.ID] = true
		return fate
	}
	return at, tasks
}

// runs summarizes the job runs in the service's history: when each run was due, its result, and how many
// scheduled times were skipped.
func (w *world) runs() string {
	var out []string
	for _, r := range w.service().Schedule.Runs {
		due := "by hand"
		if !r.Due.IsZero() {
			due = r.Due.Format("15:04")
		}
		text := strings.TrimSpace(due + " " + string(r.Result))
		if r.Skipped > 0 {
			text += fmt.Sprintf(" skipped %d", r.Skipped)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func (w *world) expectRuns(want string) {
	w.t.Helper()
	if got := w.runs(); got != want {
		w.t.Fatalf("runs: %s\nwant: %s%s", got, want, w.dump())
	}
}

// TestScheduledOnce changes the leader at random times, often with two leaders active at once, and checks
// that each scheduled time starts exactly one task.
func TestScheduledOnce(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		at, tasks := w.starts("complete 40s")
		w.create(0, "backup", scheduled("*/5 * * * *"))
		r := rand.New(rand.NewPCG(14, 14))
		for end := time.Now().Add(6 * time.Hour); time.Now().Before(end); {
			w.wait(time.Duration(r.IntN(200_000)) * time.Millisecond)
			if r.IntN(2) == 0 { // In this case the previous leader does not know yet that it has lost leadership.
				stop := w.stop
				w.lead()
				w.wait(time.Duration(r.IntN(300)) * time.Second)
				stop()
				continue
			}
			w.depose()
			w.wait(time.Duration(r.IntN(100)) * time.Second)
			w.lead()
		}
		iterations := slices.Sorted(maps.Keys(at))
		if len(iterations) < 70 {
			t.Fatalf("only %d runs in six hours", len(iterations))
		}
		for i, n := range iterations {
			due := time.Date(2000, 1, 1, 0, 5*(i+1), 0, 0, time.UTC)
			if late := at[n].Sub(due); n != uint64(i+1) || len(tasks[n]) != 1 || late < 0 || late > 2*time.Minute {
				t.Errorf("run %d, due at %s, began at %s with %d tasks", n, due, at[n], len(tasks[n]))
			}
		}
	})
}

func TestScheduleWaits(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.starts("complete 10s")
		w.create(0, "backup", scheduled("0 2 * * *"))
		w.wait(time.Hour)
		w.change("backup:2")
		w.wait(time.Minute)
		w.expectRuns("")
		w.expectQuiet()
		w.wait(time.Hour)
		w.expectRuns("02:00 complete")
		if r := w.service().Schedule.Runs[0]; r.EndedAt.Sub(r.StartedAt).Round(time.Second) != 10*time.Second || r.Revision != "web-2" {
			t.Errorf("run %+v", r)
		}
		w.expectQuiet()
		w.update(func(tx *store.Tx) error { // Start a run of the job manually.
			s := api.Clone(w.service())
			StartRun(s, time.Time{}, time.Now())
			return tx.Put(s)
		})
		w.wait(5 * time.Second)
		w.change("backup:3") // Updating the job must not affect the run in progress.
		w.wait(time.Minute)
		w.expectRuns("02:00 complete, by hand complete")
		if n := len(w.tasks(nil)); n != 2 {
			t.Errorf("%d tasks%s", n, w.dump())
		}
		w.change("backup:3", scheduled("30 * * * *"))
		w.wait(24 * time.Hour)
		if runs := w.service().Schedule.Runs; len(runs) != api.MaxRuns || runs[0].Iteration != 17 {
			t.Errorf("the history has %d runs from %d", len(runs), runs[0].Iteration)
		}
	})
}

func TestScheduleOverlap(t *testing.T) {
	for labels, want := range map[string]string{
		"shoal.schedule.overlap=skip":    "00:10 complete skipped 2, 00:40",
		"shoal.schedule.overlap=replace": "00:10 replaced, 00:20 replaced, 00:30 replaced, 00:40",
		"shoal.schedule.overlap=allow":   "00:10 complete, 00:20, 00:30, 00:40",
	} {
		inWorld(t, 1, func(w *world) {
			w.starts("complete 25m")
			w.create(0, "backup", scheduled("*/10 * * * *", labels))
			w.wait(45 * time.Minute)
			w.expectRuns(want)
			lasting := len(w.service().Schedule.AllOpen())
			if got := len(w.tasks(isRunning)); got != lasting {
				t.Errorf("%s: %d tasks run%s", labels, got, w.dump())
			}
			w.expectQuiet()
		})
	}
}

// TestRunsBesideEachOther checks that overlapping runs of a job each have their own tasks, task count and
// revision, and finish independently.
func TestRunsBesideEachOther(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		_, tasks := w.starts("complete 25m")
		w.create(0, "backup", scheduled("*/10 * * * *", "shoal.schedule.overlap=allow"), func(s *swarm.ServiceSpec) {
			s.Mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: new(uint64(2)), TotalCompletions: new(uint64(4))}
		})
		w.wait(15 * time.Minute)
		w.change("backup:2", func(s *swarm.ServiceSpec) {
			s.Mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: new(uint64(1)), TotalCompletions: new(uint64(1))}
		})
		w.wait(6 * time.Minute)
		w.expectRuns("00:10, 00:20")
		both := func() {
			t.Helper()
			got := strings.Fields(w.running())
			if slices.Sort(got); !slices.Equal(got, []string{"0:1", "0:2", "1:1"}) {
				t.Fatalf("running %s%s", got, w.dump())
			}
		}
		both()
		// Draining the node moves the tasks of the runs to the other node.
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		w.wait(time.Minute)
		both()
		w.wait(50 * time.Minute)
		if got := w.runs(); !strings.HasPrefix(got, "00:10 complete, 00:20 complete, 00:30 complete, 00:40 complete, 00:50, 01:00, 01:10") {
			t.Errorf("runs: %s%s", got, w.dump())
		}
		for n, want := range map[uint64]int{1: 4, 3: 1, 4: 1} {
			// Allow extra tasks, because some tasks were replaced when the node was drained.
			if got := len(tasks[n]); got < want || got > want+2 {
				t.Errorf("run %d had %d tasks, want %d", n, got, want)
			}
		}
		w.change("backup:3", func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
		w.wait(time.Minute)
		w.expectRunning("")
		if open := w.service().Schedule.AllOpen(); len(open) != 0 {
			t.Errorf("%d runs of a stopped service last", len(open))
		}
	})
}

// TestTooManyRuns checks that the number of overlapping job runs is limited when the runs never finish.
func TestTooManyRuns(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.starts("")
		w.create(0, "backup", scheduled("* * * * *", "shoal.schedule.overlap=allow"))
		w.wait(15*time.Minute + time.Second)
		if n := len(w.tasks(isRunning)); n != api.MaxOpenRuns {
			t.Errorf("%d runs last%s", n, w.dump())
		}
		if last := w.service().Schedule.Open(); last.Skipped != 5 {
			t.Errorf("%d runs were skipped, want 5", last.Skipped)
		}
		w.expectQuiet()
	})
}

// TestScheduledJobFails checks that a job run whose tasks always fail does not block the next run, and that a
// run without retries finishes immediately.
func TestScheduledJobFails(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.starts("crash 1s")
		w.create(0, "backup", scheduled("0 * * * *"))
		w.wait(130 * time.Minute)
		w.expectRuns("01:00 failed, 02:00")
		w.change("backup", scheduled("0 * * * *"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		})
		w.wait(time.Hour)
		w.expectRuns("01:00 failed, 02:00 failed, 03:00 failed")
		if r := w.service().Schedule.Runs[2]; !strings.Contains(r.Err, "non-zero exit") {
			t.Errorf("run %+v", r)
		}
		w.expectQuiet()
	})
}

func TestScheduleAfterOutage(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.starts("complete 1s")
		w.create(0, "backup", scheduled("*/15 0-3 * * *"))
		w.depose()
		w.wait(50 * time.Minute)
		w.lead()
		w.wait(time.Minute)
		w.expectRuns("00:15 missed, 00:30 missed, 00:45 complete")
		if why := w.service().Schedule.Runs[0].Err; why != "no manager could start the scheduled run before the next run was due" {
			t.Errorf("missed because %s", why)
		}
		w.depose()
		w.wait(4 * time.Hour)
		w.lead()
		w.wait(time.Minute)
		w.expectRuns("00:15 missed, 00:30 missed, 00:45 complete, 02:45 missed skipped 7, 03:00 missed, 03:15 missed, 03:30 missed, 03:45 missed")
		if why := w.service().Schedule.Runs[7].Err; why != "no manager could start the scheduled run within 1h0m0s" {
			t.Errorf("missed because %s", why)
		}
		w.expectQuiet()
	})
}

// TestUpdateLeavesRunAlone changes the task count and the constraints of running jobs, and checks that the
// run in progress is not affected.
func TestUpdateLeavesRunAlone(t *testing.T) {
	sized := func(total, concurrent uint64) option {
		return func(s *swarm.ServiceSpec) {
			s.Mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: &concurrent, TotalCompletions: &total}
		}
	}
	everywhere := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}} }
	for name, test := range map[string]struct {
		before, after option
		tasks         []int // The expected number of tasks in each run.
	}{
		"fewer":       {sized(4, 2), sized(1, 1), []int{4, 1}},
		"more":        {sized(2, 1), sized(6, 6), []int{2, 6}},
		"constraints": {everywhere, constrained("node.hostname==n1"), []int{2, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				_, tasks := w.starts("complete 10m")
				w.create(0, "backup", scheduled("0 * * * *"), test.before)
				w.wait(65 * time.Minute)
				w.change("backup", test.after)
				w.wait(2 * time.Hour)
				w.expectRuns("01:00 complete, 02:00 complete, 03:00")
				for i, want := range test.tasks {
					if got := len(tasks[uint64(i+1)]); got != want {
						t.Errorf("run %d had %d tasks, want %d%s", i+1, got, want, w.dump())
					}
				}
			})
		})
	}
}

// TestCronjobLabels runs a service that is configured with the labels of the swarm-cronjob add-on.
func TestCronjobLabels(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.starts("complete 10m")
		labels := func(s *swarm.ServiceSpec) {
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
			s.Labels = map[string]string{
				"swarm.cronjob.enable": "true", "swarm.cronjob.schedule": "0 */30 * * * *",
				"swarm.cronjob.skip-running": "true", "swarm.cronjob.replicas": "2",
			}
		}
		w.create(0, "backup", labels)
		w.wait(29 * time.Minute)
		w.expectRunning("")
		w.wait(2 * time.Minute)
		w.expectRunning("0:1 1:1")
		w.wait(10 * time.Minute)
		w.expectRuns("00:30 complete")
		w.expectQuiet()
		w.wait(20 * time.Minute)
		w.expectRunning("0:1 1:1")
		// Without the labels, the job becomes a regular service with zero replicas.
		w.change("backup", func(s *swarm.ServiceSpec) { s.Labels = nil })
		w.wait(time.Minute)
		w.expectRunning("")
		w.wait(time.Hour)
		w.expectRunning("")
		if s := w.service(); s.Schedule != nil || s.JobStatus != nil {
			t.Errorf("%+v %+v", s.Schedule, s.JobStatus)
		}
	})
}

// TestScheduleRemoved checks that removing a job's schedule neither starts nor stops a run. Only the next
// update starts the job again.
func TestScheduleRemoved(t *testing.T) {
	none := func(s *swarm.ServiceSpec) { s.Labels = nil }
	inWorld(t, 1, func(w *world) {
		w.starts("complete 10m")
		w.create(0, "backup", scheduled("0 * * * *"))
		w.change("backup", none)
		w.wait(2 * time.Hour)
		w.expectRuns("")
		w.expectRunning("")
		w.change("backup", scheduled("0 * * * *"))
		w.wait(65 * time.Minute)
		w.change("backup", none) // Remove the schedule while a run is in progress.
		w.wait(time.Minute)
		w.expectRuns("03:00")
		w.expectRunning("0:3")
		w.wait(2 * time.Hour)
		w.expectRuns("03:00 complete")
		w.expectQuiet()
		w.update(func(tx *store.Tx) error {
			s := api.Clone(w.service())
			if !StartsOnUpdate(s, &s.Spec) {
				t.Error("an update would not start it")
			}
			SetSchedule(s, w.service(), true, time.Now())
			return tx.Put(s)
		})
		w.wait(20 * time.Minute)
		w.expectRuns("03:00 complete, by hand complete")
	})
}

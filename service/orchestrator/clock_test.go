package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// clockStep is a value of the leader's clock, with the job runs that are expected afterwards.
type clockStep struct {
	clock time.Duration // time since the service was created, which was at midnight
	want  string
}

// TestScheduleClock checks how scheduled jobs behave when the leader's clock jumps forward and backward.
func TestScheduleClock(t *testing.T) {
	const day = 24 * time.Hour
	for schedule, steps := range map[string][]clockStep{
		"0 * * * *": {
			{59 * time.Minute, ""},
			// The clock jumps forward. Only the most recent scheduled run starts.
			{3*time.Hour + time.Minute, "01:00 missed, 02:00 missed, 03:00"},
			{time.Hour + 30*time.Minute, "01:00 missed, 03:00"},
			// The clock jumps back. The schedule continues from the new time.
			{2*time.Hour + time.Minute, "01:00 missed, 03:00 replaced, 02:00"},
			// The run that already started too early is not repeated.
			{3*time.Hour + time.Minute, "01:00 missed, 03:00 replaced, 02:00"},
			{4 * time.Hour, "01:00 missed, 03:00 replaced, 02:00 replaced, 04:00"},
			// The clock is set to the wrong month.
			{30*day + time.Minute, "01:00 missed, 03:00 replaced, 02:00 replaced, 04:00 replaced, " +
				"19:00 missed skipped 710, 20:00 missed, 21:00 missed, 22:00 missed, 23:00 missed, 00:00"},
			{5 * time.Hour, "01:00 missed, 03:00 replaced, 02:00 replaced, 04:00 replaced, 00:00"},
			{6 * time.Hour, "01:00 missed, 03:00 replaced, 02:00 replaced, 04:00 replaced, 00:00 replaced, 06:00"},
		},
		// A run that was recorded as missed because of a wrong clock still starts once the clock is corrected.
		"30 3 * * *": {
			{2 * time.Hour, ""},
			{day + 5*time.Hour, "03:30 missed, 03:30 missed"},
			{3 * time.Hour, ""},
			{5 * time.Hour, "03:30 missed"}, // The clock is two hours ahead.
			{3 * time.Hour, ""},
			{3*time.Hour + 30*time.Minute, "03:30"},
			{2*day + 5*time.Hour, "03:30 skipped 2"},
			{day + 3*time.Hour, "03:30 skipped 2"},
			{day + 3*time.Hour + 30*time.Minute, "03:30 replaced skipped 2, 03:30"},
		},
	} {
		inWorld(t, 1, func(w *world) {
			w.create(0, "backup", scheduled(schedule, "shoal.schedule.overlap=replace"))
			w.depose()
			defer w.lead()
			begin := time.Now()
			feed := w.store.Watch(api.KindService, api.KindTask)
			defer feed.Close()
			l := newLeaderState(w.store, zap.NewNop())
			for _, step := range steps {
				for range 3 { // Repeat so that the leader also processes the changes that it made itself.
					v, dirty, all := feed.TakeView()
					if all {
						l.rebuild(v)
					} else {
						l.applyChanges(v, dirty)
					}
					l.round(t.Context(), v, begin.Add(step.clock))
				}
				w.expectRuns(step.want)
			}
		})
	}
}

// TestBackoffClock checks that a restart delay that was calculated while the clock was wrong does not keep a
// task waiting after the clock is corrected.
func TestBackoffClock(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = func(*api.Task, string) string { return "crash 1s" }
		w.create(1, "v1")
		w.wait(10 * time.Minute)
		waiting := func() int {
			return len(w.tasks(func(t *api.Task) bool { return t.DesiredState == swarm.TaskStateReady && t.NotBefore.After(time.Now()) }))
		}
		if waiting() != 1 {
			t.Fatalf("no task waits%s", w.dump())
		}
		w.depose()
		defer w.lead()
		l, before := newLeaderState(w.store, zap.NewNop()), time.Now().Add(-23*time.Hour)
		for range 2 { // The first round schedules the task, and the node then prepares the task.
			v := w.store.View()
			l.rebuild(v)
			l.round(t.Context(), v, before)
			w.wait(time.Second)
		}
		if waiting() != 0 {
			t.Errorf("it still waits%s", w.dump())
		}
	})
}

// leadBehind replaces the leader with one whose clock is behind all stored times. The returned function lets time pass
// under that leader.
func (w *world) leadBehind(by time.Duration) (wait func(time.Duration)) {
	w.depose()
	l := newLeaderState(w.store, zap.NewNop())
	feed := w.store.Watch(api.KindService, api.KindTask)
	w.t.Cleanup(feed.Close)
	return func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); w.wait(100 * time.Millisecond) {
			v, dirty, all := feed.TakeView()
			if all {
				l.rebuild(v)
			} else {
				l.applyChanges(v, dirty)
			}
			l.round(w.t.Context(), v, time.Now().Add(-by))
		}
	}
}

func crashesAfter(d time.Duration) func(*api.Task, string) string {
	return func(_ *api.Task, image string) string {
		if image == "bad" {
			return "crash " + d.String()
		}
		return ""
	}
}

// TestMonitorClock checks that an update still monitors a new task whose start lies in the future.
func TestMonitorClock(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = crashesAfter(8 * time.Second)
		w.create(1, "v1", updating(swarm.UpdateConfig{Monitor: 10 * time.Second}))
		w.wait(time.Second)
		w.change("bad")
		w.wait(2 * time.Second)
		w.expectRunning("1:2")
		w.leadBehind(2 * time.Hour)(15 * time.Second)
		w.expectUpdate(swarm.UpdateStatePaused, "failure or early termination")
	})
}

// TestDelayClock checks that a delay whose start lies in the future is not skipped, and takes no longer than usual.
func TestDelayClock(t *testing.T) {
	for _, behind := range []time.Duration{50 * time.Second, 2 * time.Hour} {
		inWorld(t, 1, func(w *world) {
			w.create(2, "v1", updating(swarm.UpdateConfig{Parallelism: 1, Delay: 20 * time.Second}))
			w.wait(time.Second)
			w.change("v2")
			w.wait(2 * time.Second)
			wait := w.leadBehind(behind)
			wait(19 * time.Second)
			w.expectRunning("1:2 2:1")
			wait(10 * time.Second)
			w.expectRunning("1:2 2:2")
			w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
		})
	}
}

// TestUpdateStartClock checks that an update whose start lies in the future notices the failure of a task that it creates later.
func TestUpdateStartClock(t *testing.T) {
	for _, ahead := range []time.Duration{30 * time.Second, 2 * time.Hour} {
		inWorld(t, 1, func(w *world) {
			w.fate = crashesAfter(2 * time.Second)
			w.create(1, "v1", func(s *swarm.ServiceSpec) {
				s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
			})
			w.wait(time.Second)
			w.depose()
			w.change("bad")
			w.update(func(tx *store.Tx) error {
				s := api.Clone(w.service())
				status := &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(time.Now().Add(ahead)), Message: "update in progress"}
				rollouttest.SetStatus(s, status, &api.Reason{Code: api.ReasonUpdating})
				return tx.Put(s)
			})
			w.lead()
			w.wait(10 * time.Second)
			w.expectUpdate(swarm.UpdateStatePaused, "failure or early termination")
			w.expectQuiet()
		})
	}
}

// TestStartTimeoutClock checks that a start timeout takes no longer than usual if its deadline comes from a clock that was ahead.
func TestStartTimeoutClock(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = func(_ *api.Task, image string) string { return map[string]string{"stuck": "never"}[image] }
		w.create(1, "v1", timeout("10s"))
		w.wait(time.Second)
		w.change("stuck")
		w.wait(time.Second)
		wait := w.leadBehind(2 * time.Hour)
		wait(9 * time.Second)
		w.expectUpdate(swarm.UpdateStateUpdating, "")
		wait(3 * time.Second)
		w.expectUpdate(swarm.UpdateStatePaused, "shoal.start-timeout")
	})
}

// TestEarlierRestartClock checks that a restart from before a rollback does not fail the rollback when the clock is set back.
func TestEarlierRestartClock(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = func(task *api.Task, _ string) string {
			if task.Attempts == 0 {
				return "crash 1s"
			}
			return ""
		}
		w.create(1, "v1")
		w.wait(time.Hour)
		w.expectRunning("1:1")
		w.depose()
		w.editService(func(s *api.Service) {
			status := &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: new(time.Now()), Message: "rollback in progress"}
			rollouttest.SetStatus(s, status, &api.Reason{Code: api.ReasonUpdating})
		})
		w.leadBehind(2 * time.Hour)(10 * time.Second)
		w.expectUpdate(swarm.UpdateStateRollbackCompleted, "")
	})
}

// TestRunTimeClock checks that a task which started before the clock was set back can still pass its monitor period.
func TestRunTimeClock(t *testing.T) {
	now := time.Now()
	noticed := now.Add(-10 * time.Minute)
	p := newPlanner(&input{
		now:          now,
		runningSince: func(string) time.Time { return now.Add(time.Hour) },
		noticed:      func(time.Time) time.Time { return noticed },
	})
	exited := &task{Task: &api.Task{Meta: api.Meta{UpdatedAt: now}}}
	if !p.ranFor(exited, 10*time.Minute) || p.ranFor(exited, 11*time.Minute) {
		t.Error("the task's run time is not the ten minutes since the leader noticed the clock's change")
	}
}

package service

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/api"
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

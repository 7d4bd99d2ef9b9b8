package api

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// TestRolloutAsUpdateStatus checks what Docker clients see of each rollout.
func TestRolloutAsUpdateStatus(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	for _, c := range []struct {
		kind   RolloutKind
		phase  RolloutPhase
		result RolloutResult
		reason ReasonCode
		want   swarm.UpdateState
	}{
		{RolloutUpdate, RolloutWaiting, "", ReasonBeforeRunning, "updating"},
		{RolloutUpdate, RolloutRunning, "", ReasonUpdating, "updating"},
		{RolloutUpdate, RolloutPaused, RolloutFailed, ReasonTaskFailed, "paused"},
		{RolloutUpdate, RolloutFinished, RolloutSucceeded, ReasonUpdateCompleted, "completed"},
		{RolloutRollback, RolloutRunning, "", ReasonRollbackRequested, "rollback_started"},
		{RolloutRollback, RolloutPaused, RolloutFailed, ReasonTaskFailed, "rollback_paused"},
		{RolloutRollback, RolloutFinished, RolloutSucceeded, ReasonTaskFailed, "rollback_completed"},
		{RolloutStop, RolloutRunning, "", ReasonServiceStopping, "updating"},
		{RolloutStop, RolloutFinished, RolloutSucceeded, ReasonServiceStopped, "completed"},
		{RolloutStart, RolloutRunning, "", ReasonServiceStarting, "updating"},
		{RolloutStart, RolloutFinished, RolloutSucceeded, ReasonServiceStarted, "completed"},
		{RolloutCanary, RolloutFinished, RolloutAborted, ReasonCanaryEnded, "rollback_completed"},
	} {
		r := Rollout{ID: "r1", Kind: c.kind, Phase: c.phase, Result: c.result, StartedAt: start, Message: "text", Reason: Reason{Code: c.reason}}
		if c.phase == RolloutFinished {
			r.EndedAt = start.Add(time.Minute)
		}
		var s Service
		s.SetRollouts(Rollouts{r})
		if s.UpdateStatus.State != c.want || s.Rollout().ID != "r1" {
			t.Errorf("%s %s: the status is %+v of rollout %q, want %s of r1", c.kind, c.phase, s.UpdateStatus, s.Rollout().ID, c.want)
		}
	}
}

func TestRolloutWithoutStatus(t *testing.T) {
	for _, r := range []Rollout{
		{ID: "r1", Kind: RolloutUpdate, Phase: RolloutPending},
		{ID: "r1", Kind: RolloutUpdate, Phase: RolloutFinished, Result: RolloutUnneeded},
	} {
		var s Service
		s.SetRollouts(Rollouts{r})
		if s.UpdateStatus != nil || s.UpdateReason != nil || s.Rollout().ID != "r1" {
			t.Errorf("%+v has the status %+v and is read as %+v", r, s.UpdateStatus, s.Rollout())
		}
	}
}

func TestRolloutCreated(t *testing.T) {
	start := time.Now()
	own := Rollout{ID: DerivedRolloutID(2), Phase: RolloutRunning, StartedAt: start}
	earlier := Rollout{ID: DerivedRolloutID(1), Phase: RolloutRunning}
	const random = "0123456789abcdefghijklmno"
	for _, c := range []struct {
		name    string
		id      string
		created time.Duration
		want    bool
	}{
		{"own task, after the clock was set back", own.TaskID(random), -time.Hour, true},
		{"task of an earlier rollout", earlier.TaskID(random), -time.Second, false},
		{"task that an older manager has created since", random, time.Second, true},
		{"task from before any rollout", random, -time.Second, false},
	} {
		task := &Task{Meta: Meta{ID: c.id, CreatedAt: start.Add(c.created)}}
		if got := own.Created(task); got != c.want || len(c.id) != idLen {
			t.Errorf("%s: Created is %t for the ID %s", c.name, got, c.id)
		}
	}
}

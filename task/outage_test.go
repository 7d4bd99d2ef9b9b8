package task

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOutageCovers(t *testing.T) {
	began := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	from, to := began.Add(time.Hour), began.Add(time.Hour+10*time.Second)
	for name, tt := range map[string]struct {
		o    outage
		end  time.Time
		want bool
	}{
		"no end":                          {outage{from: from, to: to}, time.Time{}, false},
		"no outage":                       {outage{}, from, false},
		"before the outage":               {outage{from: from, to: to}, from.Add(-2 * time.Second), false},
		"as the engine hung up":           {outage{from: from, to: to}, from.Add(-shutdownSlack / 2), true},
		"while it was away":               {outage{from: from, to: to}, from.Add(time.Second), true},
		"while it is away":                {outage{from: from}, from.Add(time.Second), true},
		"after it":                        {outage{from: from, to: to}, to.Add(time.Second), false},
		"a first connection is no outage": {outage{to: to}, from, false},
	} {
		if got := tt.o.covers(tt.end); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestStoppedWithItsHost checks that after a boot, the daemon recognizes containers
// that were stopped by the shutdown.
func TestStoppedWithItsHost(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	onFailure := &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}
	s := situation{
		desired: swarm.TaskStateRunning, stoppedWithEngine: true, policy: onFailure,
		status:    status{TaskStatus: swarm.TaskStatus{State: swarm.TaskStateRunning, Timestamp: now.Add(-time.Hour)}},
		container: &Container{ID: "c", Phase: Exited, FinishedAt: now.Add(-time.Minute)},
	}
	if st := next(s, now); st.status == nil || st.status.State != swarm.TaskStateFailed || st.status.Err != errStoppedWithEngine {
		t.Errorf("%+v", st)
	}
	s.offlineSince = now.Add(-time.Hour) // without managers, the container is restarted in place, as after a failure
	if st := next(s, now); st.do != start {
		t.Errorf("alone: %+v", st)
	}
	s.stoppedWithEngine, s.offlineSince = false, time.Time{}
	s.container.Signalled = true // stopped by the engine, or manually
	if st := next(s, now); st.status == nil || st.status.State != swarm.TaskStateFailed || st.status.Err != errStopped {
		t.Errorf("stopped from outside: %+v", st)
	}
	s.container.Signalled = false
	if st := next(s, now); st.status == nil || st.status.State != swarm.TaskStateComplete {
		t.Errorf("done by itself: %+v", st)
	}
	s.container.ExitCode = 255
	for _, s.rebooted = range []bool{false, true} {
		st := next(s, now).status
		if interrupted := api.TaskStatusReason(st.TaskStatus, st.Reason).Code == api.ReasonInterrupted; interrupted != s.rebooted {
			t.Errorf("exit code 255, rebooted %v: %+v", s.rebooted, st)
		}
	}
}

func TestForgottenExit(t *testing.T) {
	for want, iteration := range map[swarm.TaskState]*uint64{swarm.TaskStateFailed: nil, swarm.TaskStateComplete: new(uint64)} {
		e := &entry{
			assignment: &api.Assignment{Task: &api.Task{DesiredState: swarm.TaskStateRunning, Iteration: iteration}},
			status:     status{TaskStatus: swarm.TaskStatus{State: swarm.TaskStateRunning}},
			container:  &Container{ID: "c", Phase: Exited, ExitForgotten: true},
		}
		if st := next(newLoop(t.Context(), New(Config{})).situation(e), time.Now()); st.status == nil || st.status.State != want {
			t.Errorf("got %+v, want %s", st.status, want)
		}
	}
}

package task

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFirstHealthCheckGetsTime(t *testing.T) {
	started := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	s := situation{
		desired: swarm.TaskStateRunning, healthyWithin: api.FirstHealthWithin,
		status:    status{TaskStatus: swarm.TaskStatus{State: swarm.TaskStateStarting, Timestamp: started}},
		container: &Container{ID: "c", Phase: Running, PID: 7, Health: Starting, HasHealthCheck: true},
	}
	report := func(after time.Duration) status {
		t.Helper()
		st := next(s, started.Add(after))
		if st.status == nil {
			t.Fatalf("after %s: no report: %+v", after, st)
		}
		return *st.status
	}
	if s.status = report(0); s.status.ContainerStatus.PID != 7 {
		t.Errorf("the status does not show that the container has started: %+v", s.status)
	}
	s.container.Health, s.container.HealthOutput = Unhealthy, "refused"
	if s.status = report(time.Minute); s.status.Unhealthy || s.status.Reason.Code != api.ReasonNotHealthyYet {
		t.Errorf("a slow start: %+v", s.status)
	}
	if st := next(s, started.Add(2*time.Minute)); st.status != nil || st.do != nothing || !st.at.Equal(started.Add(api.FirstHealthWithin)) {
		t.Errorf("while the task has time: %+v", st)
	}
	if st := report(api.FirstHealthWithin); !st.Unhealthy {
		t.Errorf("after its time: %+v", st)
	}
	s.container.Health = Healthy
	if s.status = report(3 * time.Minute); s.status.State != swarm.TaskStateRunning || s.status.Err != "" {
		t.Errorf("healthy at last: %+v", s.status)
	}
	s.container.Health = Unhealthy
	if st := report(4 * time.Minute); !st.Unhealthy {
		t.Errorf("unhealthy after it was healthy: %+v", st)
	}
}

func TestWorkOnDataGetsTime(t *testing.T) {
	started := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	now := started.Add(api.FirstHealthWithin + time.Minute)
	for name, c := range map[string]Container{"unhealthy": {Health: Unhealthy}, "a closed port": {PortError: "port 80 is closed"}} {
		c.Phase = Running
		s := situation{
			desired: swarm.TaskStateRunning, healthyWithin: api.FirstHealthWithin, mayConvertData: true, container: &c,
			status: status{TaskStatus: swarm.TaskStatus{State: swarm.TaskStateStarting, Timestamp: started}},
		}
		fails := func() bool {
			st := next(s, now).status
			return st != nil && (st.Unhealthy || st.State == swarm.TaskStateRunning && st.Err != "")
		}
		if !fails() {
			t.Errorf("%s: a task that has not written gets more time", name)
		}
		c.HasWritten = true
		s.status = *next(s, now).status
		if s.status.Reason == nil || s.status.Reason.Code != api.ReasonWorksOnData || next(s, now) != (step{}) {
			t.Errorf("%s: a task that has written has the status %+v", name, s.status)
		}
		s.mayConvertData = false
		if !fails() {
			t.Errorf("%s: the task goes on after its time", name)
		}
	}
}

package service

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestIdleReplicas(t *testing.T) {
	job := swarm.Service{
		ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1},
		JobStatus:     &swarm.JobStatus{},
		UpdateStatus:  &swarm.UpdateStatus{State: swarm.UpdateStateCompleted, Message: "next run at 2027-01-02 03:30:00 UTC"},
	}
	reason := &api.Reason{Code: api.ReasonScheduled, Run: &api.RunStatus{Next: time.Date(2027, 1, 2, 3, 30, 0, 0, time.UTC), Zone: "UTC"}}
	for idle, want := range map[api.IdleState]string{
		"": "0/1 (due Jan 2 03:30 UTC)", api.IdleBetweenRuns: "idle (due Jan 2 03:30 UTC)", api.IdleStopped: "stopped",
	} {
		if got := idleReplicas(api.ServiceWithReason{Service: job, Reason: reason}, idle); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBriefRunsReadTheReason(t *testing.T) {
	next := time.Date(2027, 1, 2, 3, 30, 0, 0, time.FixedZone("", 3600))
	for want, reason := range map[string]api.Reason{
		"due Jan 2 03:30 CET": {Code: api.ReasonScheduled, Run: &api.RunStatus{Next: next, Zone: "CET", State: api.RunRunning}},
		"last run failed":     {Code: api.ReasonScheduled, Run: &api.RunStatus{Next: next, Result: api.RunFailed}},
		"waiting":             {Code: api.ReasonScheduled, Run: &api.RunStatus{Next: next, State: api.RunWaiting}},
		"retrying":            {Code: api.ReasonNoSchedule, Run: &api.RunStatus{State: api.RunRetrying}},
		"no schedule":         {Code: api.ReasonNoSchedule, Run: &api.RunStatus{}},
	} {
		job := api.ServiceWithReason{Reason: &reason}
		job.UpdateStatus = &swarm.UpdateStatus{Message: "any text"}
		if got := briefRuns(job); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

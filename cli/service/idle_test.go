package service

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

func TestIdleReplicas(t *testing.T) {
	job := swarm.Service{
		ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1},
		JobStatus:     &swarm.JobStatus{},
		UpdateStatus:  &swarm.UpdateStatus{State: swarm.UpdateStateCompleted, Message: "next run at 2027-01-02 03:30:00 UTC"},
	}
	for idle, want := range map[api.IdleState]string{
		"": "0/1 (due Jan 2 03:30 UTC)", api.IdleBetweenRuns: "idle (due Jan 2 03:30 UTC)", api.IdleStopped: "stopped",
	} {
		if got := idleReplicas(job, idle); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

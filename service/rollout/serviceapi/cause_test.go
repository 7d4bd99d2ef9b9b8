package serviceapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestCauseOfRestart checks that a task that waits for its restart has the cause of the task that it replaces.
func TestCauseOfRestart(t *testing.T) {
	for _, c := range []struct {
		reason   api.ReasonCode
		exitCode int
		want     string
	}{
		{"", 3, "The program exited with code 3"},
		{"", 137, ""},
		{api.ReasonOOMKilled, 137, "Out of memory"},
		{api.ReasonNoImage, 0, "The image is not available"},
	} {
		w := controltest.New(t)
		s := w.Create(controltest.Spec("web"))
		failed := &api.Task{ServiceID: s.ID, Revision: s.Revision, Slot: 1, DesiredState: swarm.TaskStateShutdown}
		next := *failed
		failed.ID, failed.Status.State = "failed", swarm.TaskStateFailed
		failed.Status.ContainerStatus = &swarm.ContainerStatus{ExitCode: c.exitCode}
		failed.SetError("a long error", api.Reason{Code: c.reason})
		next.ID, next.Failures, next.DesiredState, next.Status.State = "next", 1, swarm.TaskStateRunning, swarm.TaskStatePending
		w.Put(failed)
		w.Put(&next)
		if o, err := serviceapi.Overview(w.Control, "web"); err != nil || o.Services[0].Cause != c.want {
			t.Errorf("%+v: got %+v, %v", c, o.Services, err)
		}
	}
}

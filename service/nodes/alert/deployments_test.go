package alert

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFailedDeployment(t *testing.T) {
	inWorld(t, func(w *world) {
		sequence := uint64(0)
		end := func(status api.DeploymentStatus) {
			sequence++
			status.ID, status.Stack, status.Phase, status.EndedAt = api.NewID(), "shop", api.DeploymentFinished, time.Now()
			w.Put(&api.StoredDeployment{Meta: api.Meta{ID: status.ID}, Status: status, Sequence: sequence})
		}
		end(api.DeploymentStatus{Result: api.ReleaseFailed}) // The user's command has reported this failure.
		w.expect(time.Minute)
		end(api.DeploymentStatus{Result: api.ReleaseFailed, FailedLater: true})
		w.expect(time.Minute, "+deployment shop")
		end(api.DeploymentStatus{Result: api.ReleaseSucceeded})
		w.expect(5*time.Minute, "-deployment shop")
	})
}

// putWeb stores the service shop_web of a Compose project, and returns a task for it.
func (w *world) putWeb() *api.Task {
	s := &api.Service{Meta: api.Meta{ID: api.NewID()}, Revision: "v2"}
	s.Spec.Name, s.Spec.Labels = "shop_web", map[string]string{api.StackLabel: "shop", api.ComposeLabel: "true"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	w.Put(s)
	return &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1"}
}

func TestSlowStartOnData(t *testing.T) {
	inWorld(t, func(w *world) {
		task := w.putWeb()
		task.DesiredState = swarm.TaskStateRunning
		task.SetData(api.TaskData{MayConvert: true})
		task.SetStatus(swarm.TaskStatus{State: swarm.TaskStateStarting, Err: "late"}, &api.Reason{Code: api.ReasonWorksOnData})
		w.Put(task)
		w.expect(slowStartGrace / 2)
		w.expect(2*slowStartGrace, "+slow-start shop_web")
	})
}

func TestSingleCrashAfterADeployment(t *testing.T) {
	inWorld(t, func(w *world) {
		task := w.putWeb()
		status := api.DeploymentStatus{ID: "d1", Stack: "shop", Phase: api.DeploymentWatching, Result: api.ReleaseSucceeded, EndedAt: time.Now()}
		w.Put(&api.StoredDeployment{Meta: api.Meta{ID: status.ID}, Status: status, Watched: map[string]string{task.ServiceID: task.Revision}})
		w.expect(time.Minute)
		task.DesiredState = swarm.TaskStateShutdown
		task.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: time.Now(), ContainerStatus: &swarm.ContainerStatus{}}
		w.Put(task)
		w.expect(time.Minute, "+deployment shop")
		w.expect(10*time.Minute, "-deployment shop")
	})
}

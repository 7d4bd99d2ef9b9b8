package controltest

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// PutTask stores a task of a service's present revision, as if a node had reported the given state.
func (w *World) PutTask(serviceID string, state swarm.TaskState) {
	w.T.Helper()
	w.Put(&api.Task{
		Meta:         api.Meta{ID: api.NewID()},
		ServiceID:    serviceID,
		Revision:     w.Service(serviceID).Revision,
		Slot:         1,
		DesiredState: swarm.TaskStateRunning,
		Status:       swarm.TaskStatus{State: state},
	})
}

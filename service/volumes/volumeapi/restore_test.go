package volumeapi_test

import (
	"context"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// duringJobs calls a function whenever a node runs a volume job.
type duringJobs struct {
	control.VolumeNodes
	do func()
}

func (d duringJobs) RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, progress func(uint64)) (api.JobResult, error) {
	d.do()
	return d.VolumeNodes.RunVolumeJob(ctx, nodeID, job, progress)
}

func TestRestoreWhileItsServiceRestarts(t *testing.T) {
	w := afterMove(t, "node1")
	s := w.Create(controltest.Spec("crashing", mounts("data"), mounts("log")))
	w.follow()
	w.Volumes = duringJobs{w.Volumes, func() {
		w.Put(&api.Task{
			Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision,
			Slot: 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning,
		})
	}}
	_, err := volumeapi.Restore(t.Context(), w.Control, "data", api.BackupRequest{Force: true})
	hasError(t, err, "")
}

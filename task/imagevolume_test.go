package task

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestImageVolumesAreReported checks that the image volumes of a container from an earlier release are
// reported once, without a restart. The warning remains after the task has exited.
func TestImageVolumesAreReported(t *testing.T) {
	found := []api.ImageVolume{{Path: "/db/data", Mount: "data"}, {Path: "/db/log", Mount: "data"}}
	s := situation{desired: swarm.TaskStateRunning, container: &Container{ID: "c", Phase: Running, ImageVolumes: found}}
	s.status.State, s.status.Message = swarm.TaskStateRunning, api.WithWarning("started", "another warning")
	for _, phase := range []Phase{Running, Exited} {
		s.container.Phase = phase
		st := next(s, time.Now())
		if st.status == nil || !slices.Equal(api.ImageVolumesIn(api.TaskWarnings(st.status.TaskStatus, nil)), found) {
			t.Fatalf("%s: %+v", phase, st.status)
		}
		s.status = *st.status
		if again := next(s, time.Now()); again != (step{}) {
			t.Fatalf("%s: another step: %+v", phase, again)
		}
	}
}

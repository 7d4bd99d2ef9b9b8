package planner

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestImageVolumeAtScratchPath(t *testing.T) {
	leader := withImagePaths("/tmp", "/var/tmp/", "/run")
	app := &compose.Service{Spec: specWith("app:2"), DefaultOrder: true}
	app.Spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
	app.Spec.RollbackConfig = app.Spec.UpdateConfig
	op := Operation{Service: app}
	leader.planner(t).keepImageVolumes(op)
	if mounts := app.Spec.TaskTemplate.ContainerSpec.Mounts; len(mounts) > 0 || app.Spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst {
		t.Errorf("a new service mounts %v, and updates %s", mounts, app.Spec.UpdateConfig.Order)
	}

	existing := compose.Service{Spec: specWith("app:1")}
	existing.KeepImageVolumes([]string{"/tmp"})
	op.ID, op.Had.Spec = "id", existing.Spec
	leader.planner(t).keepImageVolumes(op)
	if kept := compose.KeptImageVolumes(app.Spec); !slices.Equal(kept, []string{"/tmp"}) {
		t.Errorf("a service that had a volume at /tmp has volumes at %q", kept)
	}
}

package serviceapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestVolumeSettingRunsNoJobAgain(t *testing.T) {
	trash := func(duration string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			options := &mount.VolumeOptions{Labels: map[string]string{api.TrashLabel: duration}}
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data", VolumeOptions: options}}
		}
	}
	asJob := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }
	w := controltest.New(t)
	old := w.Create(controltest.Spec("migrate", asJob, trash("7d")))
	s := w.Change(old.ID, trash("14d"))
	if s.Revision != old.Revision || s.JobStatus.JobIteration != old.JobStatus.JobIteration {
		t.Errorf("the job has revision %s and run %v, want %s and %v", s.Revision, s.JobStatus.JobIteration, old.Revision, old.JobStatus.JobIteration)
	}
	if got := specs.MountsOf(&s.Spec)[0].VolumeOptions.Labels[api.TrashLabel]; got != "14d" {
		t.Errorf("clients read the trash time %q", got)
	}
}

package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestOneOffTasksGetNewAnonymousVolumes(t *testing.T) {
	w := upgradedWorld(t)
	web := compose.Service{Spec: controltest.Spec("web", migrates)}
	web.KeepImageVolumes([]string{"/cache"})
	source := web.Spec.TaskTemplate.ContainerSpec.Mounts[0].Source
	s := w.Create(web.Spec)
	before := specOfTask(w, s.Hold.Task)
	succeed(w, s.ID)
	run, err := serviceapi.NewRun(t.Context(), w.Control, "web", api.RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for name, mounts := range map[string][]mount.Mount{
		api.BeforeLabel: before.TaskTemplate.ContainerSpec.Mounts,
		"run":           specOfTask(w, run.ID).TaskTemplate.ContainerSpec.Mounts,
	} {
		if len(mounts) != 1 || mounts[0].Source != "" || mounts[0].Target != "/cache" {
			t.Errorf("%s mounts %+v", name, mounts)
		}
	}
	if got := w.Service(s.ID).Spec.TaskTemplate.ContainerSpec.Mounts[0].Source; got != source {
		t.Errorf("the service mounts %q", got)
	}
}

func TestBeforeWarnsAboutAnonymousVolumes(t *testing.T) {
	w := upgradedWorld(t)
	for name, spec := range map[string]swarm.ServiceSpec{"web": controltest.Spec("web", migrates), "plain": controltest.Spec("plain")} {
		s := compose.Service{Spec: spec}
		s.KeepImageVolumes([]string{"/sqlite"})
		warnings := strings.Join(serviceapi.Warnings(t.Context(), w.Control, w.Create(s.Spec).ID), "\n")
		if warned := strings.Contains(warnings, "anonymous volume at /sqlite"); warned != (name == "web") {
			t.Errorf("%s: warnings %q", name, warnings)
		}
	}
}

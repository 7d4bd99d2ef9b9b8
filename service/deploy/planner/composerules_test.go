package planner

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func TestWarningsAboutImageVolumes(t *testing.T) {
	known, unknown := withImagePaths("/data"), withImagePaths()
	withVolume := compose.Service{Spec: specWith("db:1")}
	withVolume.KeepImageVolumes([]string{"/data"})
	for name, tt := range map[string]struct {
		leader fakeCluster
		image  string
		had    *swarm.ServiceSpec
		warns  bool
	}{
		"known":                        {known, "db:2", nil, false},
		"unknown":                      {unknown, "db:2", nil, true},
		"not built yet":                {unknown, "db" + PlannedTag, nil, false},
		"known only at the update":     {known, "db:2", new(specWith("db:1")), true},
		"known before":                 {known, "db:2", &withVolume.Spec, false},
		"known before, and not now":    {unknown, "db:2", &withVolume.Spec, false},
		"unknown, and no task changes": {unknown, "db:1", new(specWith("db:1")), false},
	} {
		op := Operation{Service: &compose.Service{Spec: specWith(tt.image)}}
		if tt.had != nil {
			op.ID, op.Had.Spec = "id", *tt.had
		}
		if warnings := tt.leader.planner(t).keepImageVolumes(op); (len(warnings) > 0) != tt.warns {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
	}
}

func TestProjectReplacesAnImageThatWasSetByHand(t *testing.T) {
	for _, tt := range []struct{ written, running, follow, canary, want string }{
		{written: "web:1", running: "web:1@sha256:a", want: "web:1@sha256:a"},
		{written: "docker.io/library/web", running: "web:latest@sha256:a", want: "web:latest@sha256:a"},
		{written: "web:1", running: "web:2@sha256:a", want: "web:1"},
		{written: "web:1@sha256:a", running: "web:1@sha256:b", want: "web:1@sha256:a"},
		{written: "web:1@sha256:a", running: "web:1@sha256:b", follow: api.FollowDigest, want: "web:1@sha256:b"},
		{written: "web:1", running: "web:2@sha256:a", canary: "web:2", want: "web:2@sha256:a"},
		{written: "web:1", running: "web:2@sha256:a", canary: "web:3", want: "web:1"},
	} {
		service, had := &compose.Service{Spec: specWith(tt.written)}, specWith(tt.running)
		service.Spec.Name = "shop_web"
		service.Spec.Labels = map[string]string{compose.LabelImage: tt.written, api.FollowLabel: tt.follow}
		had.Labels = service.Spec.Labels
		p := fakeCluster{}.planner(t)
		p.ResolveImage, p.rebuilt = ResolveNever, map[string]string{}
		if tt.canary != "" {
			var canary compose.Service
			canary.Spec.Labels = map[string]string{compose.LabelImage: tt.canary, api.CanaryOfLabel: "shop_web"}
			p.stack.Services = append(p.stack.Services, canary)
		}
		p.image(service, had, "")
		got := service.Spec.TaskTemplate.ContainerSpec.Image
		if warns := len(p.result.Warnings) > 0; got != tt.want || warns != (got != tt.running) {
			t.Errorf("%+v: got %s, with the warnings %q", tt, got, p.result.Warnings)
		}
	}
}

// TestJobsAreNotRestartedLikeServices checks that the plan does not look at the tasks of a job, because planJobRetry does.
func TestJobsAreNotRestartedLikeServices(t *testing.T) {
	op := Operation{Service: &compose.Service{}}
	op.ID, op.Had.Spec = "id", specWith("migrate")
	op.Had.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	op.Had.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	if why := (fakeCluster{}).planner(t).restartReason(op); why != "" {
		t.Error(why)
	}
}

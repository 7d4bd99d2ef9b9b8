package planner

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func TestAnonymousDataOfAStackIsNotDroppedUnasked(t *testing.T) {
	for name, tt := range map[string]struct {
		had, labels map[string]string
		questions   int
	}{
		"Swarm's rules":   {questions: 1},
		"Compose's rules": {had: map[string]string{api.ComposeLabel: "true"}},
		"disposable":      {labels: map[string]string{api.NoHomeLabel: "/data"}},
	} {
		op := Operation{Service: &compose.Service{Key: "db", Spec: specWith("db:2")}}
		op.Service.Spec.Labels = tt.labels
		op.ID, op.Had.Spec = "id", specWith("db:1")
		op.Had.Spec.Labels = tt.had
		op.Had.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		p := withImagePaths("/data").planner(t)
		p.keepImageVolumes(op)
		if got := p.result.Questions; len(got) != tt.questions {
			t.Errorf("%s: the questions are %v, want %d", name, got, tt.questions)
		}
	}
}

func TestVolumeStaysWhenTheImageDropsItsPath(t *testing.T) {
	had := compose.Service{Spec: specWith("db:1")}
	had.KeepImageVolumes([]string{"/data"})
	for name, tt := range map[string]struct {
		leader fakeCluster
		noHome string
		renews bool
		want   []string
	}{
		"another path":  {leader: withImagePaths("/var/db"), want: []string{"/var/db", "/data"}},
		"the same path": {leader: withImagePaths("/data"), want: []string{"/data"}},
		"unknown image": {leader: withImagePaths(), want: []string{"/data"}},
		"disposable":    {leader: withImagePaths("/var/db"), noHome: "/data", want: []string{"/var/db"}},
		"renewed":       {leader: withImagePaths("/var/db"), renews: true, want: []string{"/var/db"}},
	} {
		op := Operation{Service: &compose.Service{Key: "db", Spec: specWith("db:2")}}
		op.Service.Spec.Labels = map[string]string{api.NoHomeLabel: tt.noHome}
		op.ID, op.Had.Spec = "id", had.Spec
		p := tt.leader.planner(t)
		if tt.renews {
			p.RenewAnonymousVolumes = []string{"db"}
		}
		p.keepImageVolumes(op)
		if got := compose.KeptImageVolumes(op.Service.Spec); !slices.Equal(got, tt.want) {
			t.Errorf("%s: the service has volumes at %q, want %q", name, got, tt.want)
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

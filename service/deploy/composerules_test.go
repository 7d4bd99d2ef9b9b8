package deploy

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
)

// cannedLeader maps the end of a request's path to the response. Any other path is not found.
type cannedLeader map[string]string

func (l cannedLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := http.StatusNotFound, `{"message":"page not found"}`
	for suffix, answer := range l {
		if strings.HasSuffix(r.URL.Path, suffix) {
			status, body = http.StatusOK, answer
		}
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}

func (l cannedLeader) planner(t *testing.T) *planner {
	stack := &compose.Stack{Name: "shop", Semantics: compose.ComposeSemantics}
	d, err := Deployer{Cluster: client.New("http://shoal", l)}.newDeployment(stack, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &planner{deployment: d, result: &Plan{ids: newObjectIDs()}}
}

func specWith(image string, mounts ...mount.Mount) swarm.ServiceSpec {
	return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image, Mounts: mounts}}}
}

func TestWarningsAboutImageVolumes(t *testing.T) {
	known, unknown := cannedLeader{"/image-volumes": `{"Known":true,"Paths":["/data"]}`}, cannedLeader{"/image-volumes": "{}"}
	withVolume := compose.Service{Spec: specWith("db:1")}
	withVolume.KeepImageVolumes([]string{"/data"})
	for name, tt := range map[string]struct {
		leader cannedLeader
		image  string
		had    *swarm.ServiceSpec
		warns  bool
	}{
		"known":                        {known, "db:2", nil, false},
		"unknown":                      {unknown, "db:2", nil, true},
		"failed request":               {cannedLeader{}, "db:2", nil, true},
		"not built yet":                {unknown, "db" + plannedTag, nil, false},
		"known only at the update":     {known, "db:2", new(specWith("db:1")), true},
		"known before":                 {known, "db:2", &withVolume.Spec, false},
		"known before, and not now":    {unknown, "db:2", &withVolume.Spec, false},
		"unknown, and no task changes": {unknown, "db:1", new(specWith("db:1")), false},
	} {
		op := Operation{service: &compose.Service{Spec: specWith(tt.image)}}
		if tt.had != nil {
			op.ID, op.had.Spec = "id", *tt.had
		}
		if warnings := tt.leader.planner(t).keepImageVolumes(t.Context(), op); (len(warnings) > 0) != tt.warns {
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
		p := cannedLeader{}.planner(t)
		p.ResolveImage, p.rebuilt = ResolveNever, map[string]string{}
		if tt.canary != "" {
			var canary compose.Service
			canary.Spec.Labels = map[string]string{compose.LabelImage: tt.canary, api.CanaryOfLabel: "shop_web"}
			p.stack.Services = append(p.stack.Services, canary)
		}
		p.image(t.Context(), service, had, "")
		got := service.Spec.TaskTemplate.ContainerSpec.Image
		if warns := len(p.result.warnings) > 0; got != tt.want || warns != (got != tt.running) {
			t.Errorf("%+v: got %s, with the warnings %q", tt, got, p.result.warnings)
		}
	}
}

// TestJobsAreNotRestartedLikeServices checks that the plan does not look at the tasks of a job, because jobFailed does.
func TestJobsAreNotRestartedLikeServices(t *testing.T) {
	op := Operation{service: &compose.Service{}}
	op.ID, op.had.Spec = "id", specWith("migrate")
	op.had.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	op.had.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	if why, err := (cannedLeader{}).planner(t).restartReason(t.Context(), op); why != "" || err != nil {
		t.Errorf("%q, %v", why, err)
	}
}

package manage

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

func templateWith(image string) swarm.TaskSpec {
	return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}
}

// withCanary returns a client of a cluster with the service web, and a canary that has the image app:2 and one task.
func withCanary(t *testing.T, update swarm.UpdateState, task swarm.Task) Client {
	t.Helper()
	stable := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: update}}
	stable.Spec.Name = "web"
	canary := swarm.Service{ID: "c", Spec: swarm.ServiceSpec{TaskTemplate: templateWith("app:2")}}
	canary.Spec.Name = "web-canary"
	canary.Spec.Labels = map[string]string{api.CanaryOfLabel: "web"}
	answers := map[string]any{"/services/web": stable, "/services/web-canary": canary, "/tasks": []swarm.Task{task}}
	answers["/shoal/services/web/history"] = []api.RevisionSummary{{Number: 2, Current: true}, {Number: 1, Previous: true}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(answers[strings.TrimPrefix(r.URL.Path, "/v1.50")])
	}))
	t.Cleanup(server.Close)
	docker, err := dockerclient.NewClientWithOpts(dockerclient.WithHost("tcp://"+server.Listener.Addr().String()), dockerclient.WithVersion("1.50"))
	if err != nil {
		t.Fatal(err)
	}
	return Client{Docker: docker, Cluster: client.New(server.URL, server.Client().Transport)}
}

func TestPromotionQuestions(t *testing.T) {
	for _, test := range []struct {
		image string
		state swarm.TaskState
		want  int
	}{
		{"app:2", swarm.TaskStateRunning, 0},
		{"app:2", swarm.TaskStateFailed, 1},
		{"app:1", swarm.TaskStateRunning, 1},
	} {
		task := swarm.Task{Spec: templateWith(test.image), Status: swarm.TaskStatus{State: test.state}}
		if got := withCanary(t, swarm.UpdateStateCompleted, task).PromotionQuestions(t.Context(), "web"); len(got) != test.want {
			t.Errorf("%+v: the questions are %+v", test, got)
		}
	}
}

func TestAbortWarnsOfAPausedUpdate(t *testing.T) {
	for state, want := range map[swarm.UpdateState]bool{swarm.UpdateStatePaused: true, swarm.UpdateStateCompleted: false} {
		c, warnings := withCanary(t, state, swarm.Task{}), ""
		c.OnWarning = func(text string) { warnings += text }
		if _, err := c.AbortCanary(t.Context(), "web"); err != nil || strings.Contains(warnings, "shoal service rollback web") != want {
			t.Errorf("%s: error %v, warnings %q", state, err, warnings)
		}
	}
}

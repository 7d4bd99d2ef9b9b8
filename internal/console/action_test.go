package console

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// actionAPI has a service web with a canary, and a worker n1. It records the requests that change something.
type actionAPI struct {
	writes []string
	body   string
	refuse bool
	// isCanaryDown leaves the canary without a task.
	isCanaryDown bool
}

func (a *actionAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	path := r.URL.Path
	if strings.HasPrefix(path, "/v1.") {
		path = path[strings.Index(path[1:], "/")+1:]
	}
	answer := "[]"
	switch {
	case r.Method != http.MethodGet && a.refuse:
		w.WriteHeader(http.StatusForbidden)
		answer = `{"message": "not allowed"}`
	case r.Method != http.MethodGet:
		body, _ := io.ReadAll(r.Body)
		a.writes = append(a.writes, r.Method+" "+path)
		a.body += r.URL.RawQuery + string(body)
		answer = "{}"
	case path == "/services/web" || path == "/services/s1":
		answer = `{"ID": "s1", "UpdateStatus": {"State": "completed"},
			"Spec": {"Name": "web", "UpdateConfig": {"Monitor": 1}, "TaskTemplate": {"ContainerSpec": {}},
			"Mode": {"Replicated": {"Replicas": 0}}}}`
	case path == "/services/web-canary":
		answer = `{"ID": "s2", "Spec": {"Name": "web-canary", "Labels": {"` + api.CanaryOfLabel + `": "web"},
			"TaskTemplate": {"ContainerSpec": {}}}}`
	case path == "/tasks" && !a.isCanaryDown && strings.Contains(r.URL.RawQuery, "s2"):
		answer = `[{"ServiceID": "s2", "Spec": {"ContainerSpec": {}}, "Status": {"State": "running"}}]`
	case path == "/nodes/n1":
		answer = `{"ID": "n1", "Spec": {"Role": "worker"}, "Description": {"Hostname": "h1"}}`
	case path == "/shoal/volumes":
		answer = `[{"Name": "data", "NodeID": "n1", "Services": ["db"]}]`
	}
	_, _ = io.WriteString(w, answer)
}

func press(t *testing.T, cluster http.Handler, action string, form url.Values) (done result) {
	t.Helper()
	h, err := New(Config{API: cluster, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, Prefix+"do/"+action, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if err := json.Unmarshal(w.Body.Bytes(), &done); err != nil {
		t.Fatalf("%v: %s", err, w.Body)
	}
	return done
}

// TestActions checks the requests and the message of every button, and that a refusal of the API reaches the viewer.
func TestActions(t *testing.T) {
	update, updateNode := []string{"POST /services/s1/update"}, []string{"POST /nodes/n1/update"}
	cases := map[string]struct {
		writes     []string
		sent, text string
	}{
		"scale":    {update, `"Replicas":3`, "web scaled to 3"},
		"restart":  {update, `"ForceUpdate":1`, "web"},
		"rollback": {update, "rollback=previous", "web"},
		"return":   {[]string{"POST /shoal/services/s1/rollback"}, "to=2", "web"},
		"stop":     {update, api.StoppedLabel, "web"},
		"start":    {nil, "", "web is not stopped"},
		"run":      {[]string{"POST /shoal/services/s1/run"}, "", "web"},
		"promote":  {[]string{"POST /shoal/services/s1/promote", "DELETE /services/s2"}, "canary=s2", "web"},
		"abort":    {[]string{"DELETE /services/s2"}, "", "web"},
		"remove":   {[]string{"DELETE /services/web"}, "", "web"},
		"drain":    {updateNode, `"Availability":"drain"`, manage.PinnedServicesWait + "\nn1"},
		"activate": {updateNode, `"Availability":"active"`, "n1"},
		"manager":  {updateNode, `"Role":"manager"`, "Node n1 promoted to a manager in the swarm."},
		"worker":   {nil, "", "Node n1 is already a worker."},
		"forget":   {[]string{"DELETE /nodes/n1"}, "", "n1"},
	}
	form := url.Values{"service": {"web"}, "node": {"n1"}, "replicas": {"3"}, "revision": {"2"}, confirmedField: {"true"}}
	actions := serviceActions()
	maps.Copy(actions, nodeActions())
	for name := range actions {
		want, ok := cases[name]
		if !ok {
			t.Fatalf("the action %s has no test", name)
		}
		var cluster actionAPI
		if done := press(t, &cluster, name, form); !done.OK || !strings.HasSuffix(done.Text, want.text) {
			t.Errorf("%s: got %+v, want %q", name, done, want.text)
		}
		if !slices.Equal(cluster.writes, want.writes) || !strings.Contains(cluster.body, want.sent) {
			t.Errorf("%s: sent %v with %s, want %v with %s", name, cluster.writes, cluster.body, want.writes, want.sent)
		}
		if done := press(t, &cluster, name, nil); done.OK || !strings.Contains(done.Text, "is missing") {
			t.Errorf("%s without values: %+v", name, done)
		}
		if len(want.writes) == 0 {
			continue
		}
		if done := press(t, &actionAPI{refuse: true}, name, form); done.OK || !strings.Contains(done.Text, "not allowed") {
			t.Errorf("%s without the right: %+v", name, done)
		}
	}
}

func TestACanaryThatDoesNotRunIsNotPromoted(t *testing.T) {
	cluster := actionAPI{isCanaryDown: true}
	done := press(t, &cluster, "promote", url.Values{"service": {"web"}, confirmedField: {"true"}})
	if done.OK || !strings.Contains(done.Text, "no task of canary web-canary is running") || len(cluster.writes) > 0 {
		t.Errorf("got %+v after the requests %v", done, cluster.writes)
	}
}

// TestPanicInCommand checks that a panic in an action reaches the user as an error.
func TestPanicInCommand(t *testing.T) {
	s, err := newConsole(Config{API: http.NotFoundHandler(), Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	broken := action{run: func(context.Context, *operation) error { panic("broken") }}
	done := s.perform(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), button{action: broken})
	if done.OK || !strings.Contains(done.Text, "see the daemon's log") {
		t.Errorf("%+v", done)
	}
}

package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// outdatedPlans removes the questions from the first plans, as if their cause had appeared later.
type outdatedPlans struct {
	next  http.RoundTripper
	count int
}

func (o *outdatedPlans) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := o.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodPost {
		return response, err
	}
	body, err := io.ReadAll(response.Body)
	_ = response.Body.Close()
	var plan api.DeploymentPlan
	if json.Unmarshal(body, &plan) == nil && len(plan.Questions) > 0 && o.count > 0 {
		o.count--
		plan.Questions = nil
		body, err = json.Marshal(plan)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, err
}

func TestLeaderRefusesAnOpenQuestionOfItsOwnPlan(t *testing.T) {
	for name, c := range map[string]struct {
		outdated       int
		yes, isRefused bool
	}{
		"the client never sees the question": {outdated: 100, yes: true, isRefused: true},
		"the next plan has the question":     {outdated: 1, isRefused: true},
		"the next plan is confirmed":         {outdated: 1, yes: true},
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml":          "services: {db: {image: db, " + idle + "}}",
				"shop/compose.override.yaml": "services: {db: {ports: ['9229:9229']}}",
			})
			project, err := compose.Load(t.Context(), compose.Input{Name: "shop", Semantics: compose.ComposeSemantics, ProjectDir: filepath.Join(u.root, "shop")})
			if err != nil {
				t.Fatal(err)
			}
			stack, err := project.Stack("shop")
			if err != nil {
				t.Fatal(err)
			}
			cluster := client.New("http://shoal", &outdatedPlans{next: client.NewUnix(u.recorder.socket), count: c.outdated})
			err = deploy.Deployer{Cluster: cluster, Yes: c.yes}.Deploy(t.Context(), stack, deploy.Options{ResolveImage: planner.ResolveNever})
			_, exists := u.store.View().Services.One(store.ByName, "shop_db")
			if reason := api.ReasonOf(err); exists == c.isRefused || (reason.Name == "override-port shop_db") != c.isRefused {
				t.Errorf("got %v with the reason %+v, and the service exists: %t", err, reason, exists)
			}
		})
	}
}

func TestServiceOfOtherFilesIsNoFormerService(t *testing.T) {
	project := func(name string) string {
		return "services: {" + name + ": {image: " + name + ", volumes: ['" + name + ":/data'], " + idle + "}}\nvolumes: {" + name + ": {}}"
	}
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": project("db")})
	u.run("shop", "up --pull never", 0)
	u.putVolume(&api.Volume{
		Name: "shop_db", Home: "unreachable", Created: true, Labels: map[string]string{api.StackLabel: "shop"},
		LastMounts: []api.LastMount{{Service: "shop_db", Target: "/data"}},
	})
	u.write("shop/compose.yaml", project("cache"))
	u.run("shop", "up --pull never", 1, "no service takes over the volume shop_db", "shoal.dropped-mounts=db:/data")
	t.Setenv("COMPOSE_IGNORE_ORPHANS", "true")
	u.run("shop", "up --pull never", 0, "!no service takes over")
}

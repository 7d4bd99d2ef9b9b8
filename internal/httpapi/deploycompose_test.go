package httpapi

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// composeProject deploys and plans the stack "app" with the options of "shoal up".
type composeProject struct {
	*movingTag
	facts *controltest.Facts
}

func newComposeProject(t *testing.T) composeProject {
	p := composeProject{newMovingTag(t), &controltest.Facts{}}
	p.node.Control().Facts = p.facts
	return p
}

var composeOptions = deploy.Options{Detach: true, ResolveImage: planner.ResolveChanged}

func (p composeProject) load(services string) *compose.Stack {
	p.test.Helper()
	project, err := compose.Load(p.test.Context(), compose.Input{
		Name: "app", Semantics: compose.ComposeSemantics, Files: []string{"-"},
		Stdin: strings.NewReader("services: {" + services + "}"), Dir: p.test.TempDir(),
	})
	if err != nil {
		p.test.Fatal(err)
	}
	stack, err := project.Stack("app")
	if err != nil {
		p.test.Fatal(err)
	}
	return stack
}

func (p composeProject) plan(services string) *deploy.Plan {
	p.test.Helper()
	plan, err := deploy.Deployer{Cluster: client.NewUnix(p.socket)}.Plan(p.test.Context(), p.load(services), composeOptions)
	if err == nil {
		err = plan.Refused()
	}
	if err != nil {
		p.test.Fatal(err)
	}
	return plan
}

func (p composeProject) up(services string) {
	p.test.Helper()
	if err := (deploy.Deployer{Cluster: client.NewUnix(p.socket)}).Deploy(p.test.Context(), p.load(services), composeOptions); err != nil {
		p.test.Fatal(err)
	}
}

func TestComposePlans(t *testing.T) {
	p := newComposeProject(t)
	const db, web = "db: {image: db}, ", "web: {image: web}"
	p.up(db + web)
	p.pushed.Store(2)
	follows := func(restart string) string {
		return "web: {image: web, depends_on: {db: {condition: service_started, restart: " + restart + "}}}"
	}
	const awaitsJob = "web: {image: web, depends_on: {db: {condition: service_completed_successfully}}}"
	for _, tt := range []struct {
		services string
		want     []string
	}{
		{db + web, []string{planner.Unchanged, planner.Unchanged}},
		{db + "web: {image: web, pull_policy: always}", []string{planner.Unchanged, planner.Replace}},
		{db + follows("true"), []string{planner.Unchanged, planner.Unchanged}},
		{"db: {image: 'db:2'}, " + follows("true"), []string{planner.Replace, planner.Replace}},
		{"db: {image: 'db:2'}, " + follows("false"), []string{planner.Replace, planner.Unchanged}},
		{db + awaitsJob, []string{planner.Remove, planner.Create, planner.Unchanged}},
	} {
		var got []string
		for _, c := range p.plan(tt.services).Changes {
			if c.Kind == string(api.KindService) {
				got = append(got, c.Action)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the actions are %q, want %q", tt.services, got, tt.want)
		}
	}
}

// TestImageVolumesNeverReplaceTasks checks that what the registry says about VOLUME paths applies only to new tasks.
func TestImageVolumesNeverReplaceTasks(t *testing.T) {
	p := newComposeProject(t)
	check := func(when, order string, paths ...string) {
		t.Helper()
		spec := get[swarm.Service](p.harness, "/services/app_db").Spec
		if got := compose.KeptImageVolumes(spec); !slices.Equal(got, paths) || spec.UpdateConfig.Order != order {
			t.Errorf("%s: volumes at %q with %s, want %q with %s", when, got, spec.UpdateConfig.Order, paths, order)
		}
	}
	p.up("db: {image: db}")
	p.facts.VolumePaths = map[string][]string{"db:latest@" + numberedDigest(1): {"/data"}}
	p.up("db: {image: db}")
	check("unchanged", "start-first")
	p.up("db: {image: db, user: a}")
	check("changed", "stop-first", "/data")
	p.facts.Away = errors.New("no answer")
	p.up("db: {image: db, user: b}")
	check("without the registry", "stop-first", "/data")
}

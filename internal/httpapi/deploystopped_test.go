package httpapi

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func TestUnattendedDeploymentKeepsServicesStopped(t *testing.T) {
	u := newProjectUser(t, nil)
	var warnings string
	deployer := deploy.Deployer{Cluster: client.NewUnix(u.recorder.socket), OnEvent: func(e events.Event) {
		if warning := events.EntryOf(e); warning.Type == api.EventWarning {
			warnings += warning.Text
		}
	}}
	commit := func(fields string, wantStopped bool) {
		t.Helper()
		file := "services: {web: {image: web, " + fields + "}, app: {image: app, " + idle + ", depends_on: [web]}}"
		in := compose.Input{Name: "shop", Semantics: compose.ComposeSemantics, Files: []string{"-"}, Stdin: strings.NewReader(file), Alone: true}
		project, err := compose.Load(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		stack, err := project.Stack("shop")
		if err != nil {
			t.Fatal(err)
		}
		planner.MarkStoppedByFile(stack)
		options := deploy.Options{Unattended: true, ResolveImage: planner.ResolveNever, Timeout: time.Minute, Detach: !wantStopped}
		if err := deployer.Deploy(t.Context(), stack, options); err != nil {
			t.Fatal(err)
		}
		if isStopped := u.spec("shop_web").Labels[api.StoppedLabel] != ""; isStopped != wantStopped {
			t.Fatalf("after a commit with %s, stopped is %t", fields, isStopped)
		}
	}
	commit("deploy: {labels: [shoal.stopped=true]}", true)
	commit("environment: [A=1]", false)
	u.run(".", "service stop -d shop_web", 0)
	commit("environment: [A=2]", true)
	commit("environment: [A=2]", true)
	u.hasEnv("shop_web", "A=2")
	if !strings.Contains(warnings, "shop_web: stays stopped") {
		t.Errorf("the warnings are %q", warnings)
	}
}

package planner

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
)

// TestRestrictionsOfARunningService plans for a service that runs as docker stack deploy has created it.
func TestRestrictionsOfARunningService(t *testing.T) {
	const confined = "services: {web: {image: x, network_mode: none, security_opt: [no-new-privileges]}}"
	load := func(file string) *compose.Stack {
		project, err := compose.Load(t.Context(), compose.Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(file), Alone: true})
		if err != nil {
			t.Fatal(err)
		}
		stack, err := project.Stack("shop")
		if err != nil {
			t.Fatal(err)
		}
		return stack
	}
	for name, c := range map[string]struct {
		recorded, file string
		isApplied      bool
	}{
		"no record":      {file: confined},
		"the same file":  {recorded: confined, file: confined},
		"a base":         {recorded: "services: {web: {extends: base}}", file: confined},
		"new fields":     {recorded: "services: {web: {image: x}, db: {network_mode: none}}", file: confined, isApplied: true},
		"new tasks":      {recorded: confined, file: strings.Replace(confined, "x,", "x, labels: [a=b],", 1), isApplied: true},
		"the label, too": {recorded: confined, file: strings.Replace(confined, "x,", "x, deploy: {labels: [shoal.network-mode=none]},", 1), isApplied: true},
	} {
		sources := &api.ComposeSources{Texts: map[string]secret.Value{"compose.yaml": secret.New(c.recorded)}}
		p := fakeCluster{State: State{EarlierFiles: compose.EarlierFilesOf(sources)}}.plannerOf(t, load(c.file))
		op := Operation{
			StackObject: api.StackObject{Name: "shop_web", ID: "id"},
			Service:     &p.stack.Services[0],
			Had:         swarm.Service{ID: "id", Spec: load(confined).Services[0].Spec},
		}
		p.applyRestrictions(op)
		for _, r := range op.Service.Restrictions {
			if r.IsIn(op.Service.Spec) != c.isApplied {
				t.Errorf("%s: want %q applied: %t", name, r, c.isApplied)
			}
		}
		if len(op.Service.Restrictions) != 2 || len(p.result.Questions) > 0 || !c.isApplied && len(p.result.Warnings) != 2 {
			t.Errorf("%s: got %v, %v and %q", name, op.Service.Restrictions, p.result.Questions, p.result.Warnings)
		}
	}
}

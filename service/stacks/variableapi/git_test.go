package variableapi_test

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

func TestGitFlagsEndWithUnfollow(t *testing.T) {
	flag := api.Variable{Name: "FLAG", Value: secret.New("from git"), FromGitFlag: true}
	own := api.Variable{Name: "OWN", Value: secret.New("from env set")}
	both, onlyOwn := []string{"FLAG", "OWN"}, []string{"OWN"}
	for name, test := range map[string]struct {
		isFromGit       bool
		used            []api.Variable
		offered, stored []string
	}{
		"a stack that deploys from git":        {isFromGit: true, offered: both, stored: both},
		"a deployment of files after unfollow": {used: []api.Variable{own}, offered: onlyOwn, stored: onlyOwn},
		"a changed variable after unfollow":    {used: []api.Variable{flag, own}, offered: onlyOwn, stored: both},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			w.Upgraded("node1", true)
			w.Put(&api.StackVariables{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Variables: []api.Variable{flag, own}})
			if test.isFromGit {
				w.Put(&api.GitStack{Meta: api.Meta{ID: api.NewID()}, GitSpec: api.GitSpec{Stack: "shop"}})
			}
			inputs, err := variableapi.Inputs(w.Control, "shop")
			if err != nil || !slices.Equal(inputs.Variables, test.offered) {
				t.Errorf("a deployment is offered %v, want %v: %v", inputs.Variables, test.offered, err)
			}

			sent := &api.ComposeSources{Uses: both, Variables: test.used}
			if err := variableapi.RecordSources(t.Context(), w.Control, "shop", sent, nil); err != nil {
				t.Fatal(err)
			}
			var stored []string
			for _, v := range w.View().VariablesOf("shop") {
				stored = append(stored, v.Name)
			}
			if !slices.Equal(stored, test.stored) {
				t.Errorf("after the deployment, the stack has the variables %v, want %v", stored, test.stored)
			}
		})
	}
}

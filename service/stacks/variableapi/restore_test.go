package variableapi_test

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

func parseVariables(text string) (all []api.Variable) {
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		all = append(all, api.Variable{Name: name, Value: secret.New(value)})
	}
	return all
}

func TestRestoreChangesVariablesAsARollback(t *testing.T) {
	uses := []string{"ADDED", "CHANGED", "PENDING", "REMOVED"}
	saved := &api.ComposeSources{Uses: uses, Variables: parseVariables("CHANGED=old PENDING=old REMOVED=old")}
	present := &api.ComposeSources{Uses: uses, Variables: parseVariables("ADDED=new CHANGED=new PENDING=old UNUSED=new")}
	const before = "ADDED=new CHANGED=new PENDING=new UNUSED=new"
	for name, test := range map[string]struct {
		hasRelease bool
		want       string
	}{
		"a deployed stack": {true, "CHANGED=old PENDING=new REMOVED=old SPARE=old UNUSED=new"},
		"a removed stack":  {false, "ADDED=new CHANGED=old PENDING=old REMOVED=old SPARE=old UNUSED=new"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			w.Upgraded("node1", true)
			w.Put(&api.StackVariables{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Variables: parseVariables(before)})
			w.Put(&api.StackSources{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Sources: *present})
			if test.hasRelease {
				w.Put(&api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: api.Release{Number: 1, Result: api.ReleaseSucceeded}})
			}
			check := func(step, want string, err error) {
				t.Helper()
				if wrong := api.ChangedVariables(parseVariables(want), w.View().VariablesOf("shop")); err != nil || len(wrong) > 0 {
					t.Errorf("after the %s, %v differ from %s: %v", step, wrong, want, err)
				}
			}
			variables := parseVariables("CHANGED=old PENDING=old REMOVED=old SPARE=old")
			check("restore", test.want, variableapi.Restore(t.Context(), w.Control, "shop", variables, saved, nil))
			check("repeated restore", test.want, variableapi.Restore(t.Context(), w.Control, "shop", variables, saved, nil))
			if test.hasRelease {
				check("undo", before+" SPARE=old", variableapi.RollBack(t.Context(), w.Control, "shop", present, nil))
			}
		})
	}
}

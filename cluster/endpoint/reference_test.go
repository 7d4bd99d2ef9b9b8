package endpoint

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/generated"
)

// TestReference generates the list of endpoints from the declarations, and compares it with the page.
func TestReference(t *testing.T) {
	specs := All()
	slices.SortFunc(specs, func(a, b *Spec) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Method, b.Method))
	})
	table := generated.Header("endpoint", "description", "requires", "answered by")
	for _, s := range specs {
		rights, node := shortRights(s.Rights), shortPlacements[s.RunsOn]
		if rights == "" || node == "" {
			t.Errorf("the rights or the placement of %s have no description", s.Name)
		}
		if s.AllowsStale {
			node += "; [stale](#without-a-quorum) on request"
		}
		table += generated.Row("`"+s.Method+" "+s.Path+"`", generated.Text(s.Summary), rights, node)
	}
	section := generated.Section{File: "../../docs/reference/api.md", Name: "endpoints", Package: "./cluster/endpoint"}
	section.Check(t, table, *update)
}

var shortPlacements = map[Placement]string{
	AnyNode:       "any node",
	Leader:        "leader",
	AnyManager:    "any manager",
	LeaderOrLocal: "leader, or any manager if there is no leader",
	LeaderDuplex:  "leader",
}

func shortRights(r Rights) string {
	if r.OrVerb != "" {
		return fmt.Sprintf("`%s %s` or `%s %[2]s`", r.Verb, r.Kind, r.OrVerb)
	}
	return map[Rule]string{
		SomeObjects:   fmt.Sprintf("`%s %s`", r.Verb, r.Kind),
		AllObjects:    fmt.Sprintf("`%s %s` in all stacks", r.Verb, r.Kind),
		Admin:         "admin role",
		LocalAdmin:    "admin role, on the node's own socket",
		Authenticated: "any role",
		Public:        "no API credentials",
	}[r.Rule]
}

package doctor

import (
	"slices"
	"strings"
	"testing"
)

func TestJobLeftoversAreWarnings(t *testing.T) {
	facts := healthy()
	facts.Member.JobLeftovers = []JobLeftover{{Stack: "shop", Login: "repo:acme/shop"}, {Hook: "web", Login: "repo:acme/shop"}}
	found := slices.DeleteFunc(Diagnose(facts), func(f Finding) bool { return f.Check != CheckAccess })
	remedies := []string{"shoal stack unfollow shop", "shoal hook rm web"}
	if len(found) != len(remedies) {
		t.Fatalf("got %+v", found)
	}
	for i, f := range found {
		if f.Level != Warn || !strings.Contains(f.Text, "repo:acme/shop") || !strings.Contains(f.Todo, remedies[i]) {
			t.Errorf("got %+v, want a warning with %q", f, remedies[i])
		}
	}
}

package stack

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// TestPlanHint checks that a deployment plan shows the command that applies the plan, unless the cluster
// would reject one of the changes.
func TestPlanHint(t *testing.T) {
	const hint = "To deploy only if the stack has not changed since this plan: shoal stack deploy --if-index 7 ... shop\n"
	for refused, want := range map[string]bool{"": true, "port '80' is already in use": false} {
		p := &deploy.Plan{Stack: "shop", DeploymentPlan: api.DeploymentPlan{Index: 7, Changes: []api.PlannedChange{
			{Action: planner.Create, Kind: "network", Name: "shop_default"},
			{Action: planner.Create, Kind: "service", Name: "shop_web", Preview: &api.Preview{Refused: refused}},
		}}}
		if text := planPage(p).String(); strings.Contains(text, hint) != want {
			t.Errorf("refused %q: the hint should be there: %v\n%s", refused, want, text)
		}
	}
}

package console

import (
	"cmp"
	"context"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func rebalanceActions() map[string]action {
	return map[string]action{"rebalance": {
		needs: "update node", label: "Rebalance", command: "rebalance", run: rebalance, plan: planRebalance,
		title: "Rebalance the tasks?", ask: "These tasks are replaced on other nodes. Files that are not in a volume are lost.",
	}}
}

func planRebalance(v *visit, c *confirmation) error {
	plan, err := v.cluster.Rebalance(v.Context(), endpoint.RebalanceParams{DryRun: true})
	for _, m := range plan.Moves {
		c.Effects = append(c.Effects, m.Name+" moves from "+m.From+" to "+cmp.Or(m.To, "another node")+".")
	}
	c.Warnings = plan.Notes
	c.Unchanged = len(plan.Moves) == 0
	return err
}

func rebalance(ctx context.Context, o *operation) error {
	started, err := o.Cluster.Rebalance(ctx, endpoint.RebalanceParams{})
	return o.report(plural(len(started.Moves), "task is", "tasks are")+" moving.", err)
}

package buildapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// MissingStacksCall is the request with which a node learns which of the stacks that it has built for do not exist,
// so that it can remove their build contexts and build cache.
var MissingStacksCall = rpc.Call[[]string, []string]{
	Path: "/shoal/missing-stacks", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable list of stacks",
}

func missingStacks(_ context.Context, c *control.Control, stacks []string) ([]string, error) {
	v := c.View()
	fromGit := map[string]bool{} // Such a stack has no services until one of its commits can be deployed.
	for g := range v.GitStacks.All() {
		fromGit[g.Stack] = true
	}
	missing := []string{}
	for _, stack := range stacks {
		if _, hasService := v.Services.One(store.ByStack, stack); !hasService && !fromGit[stack] {
			missing = append(missing, stack)
		}
	}
	return missing, nil
}

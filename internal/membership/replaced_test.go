package membership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestNodesThatAreDown covers the check in which a manager, before acting as leader, asks the nodes which
// leader they follow. Once one node has answered, the manager must not wait long for nodes that are down.
func TestNodesThatAreDown(t *testing.T) {
	const down = time.Hour
	for name, tt := range map[string]struct {
		after    []time.Duration // The delay until each node answers.
		enough   int             // The number, counted from 1, of the node that answers that the manager has been replaced.
		answered bool
		took     time.Duration
	}{
		"all answer":              {after: []time.Duration{1, 2, 3}, answered: true, took: 3},
		"one is down":             {after: []time.Duration{20 * time.Millisecond, down}, answered: true, took: 20*time.Millisecond + remainingRepliesWait},
		"a late one is heard":     {after: []time.Duration{0, remainingRepliesWait / 2, down}, enough: 2, answered: true, took: remainingRepliesWait / 2},
		"all are down":            {after: []time.Duration{down, down}, took: askTime},
		"the first one is enough": {after: []time.Duration{0, remainingRepliesWait / 2}, enough: 1, answered: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var nodes []*api.Node
				which := map[*api.Node]int{}
				for i := range tt.after {
					n := &api.Node{}
					nodes, which[n] = append(nodes, n), i
				}
				start := time.Now()
				answered := askAll(t.Context(), nodes, remainingRepliesWait, func(ctx context.Context, n *api.Node) (answered, enough bool) {
					select {
					case <-time.After(tt.after[which[n]]):
						return true, which[n]+1 == tt.enough
					case <-ctx.Done():
						return false, false
					}
				})
				if took := time.Since(start); answered != tt.answered || took != tt.took {
					t.Errorf("answered: %v, after %s; want %v, %s", answered, took, tt.answered, tt.took)
				}
			})
		})
	}
}

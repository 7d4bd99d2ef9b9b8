package volumes

import (
	"context"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// countingNodes counts the queries about volumes.
type countingNodes struct {
	Nodes
	queries atomic.Int32
}

func (n *countingNodes) InspectVolumes(context.Context, []string, bool, ...string) api.VolumeAnswers {
	n.queries.Add(1)
	return nil
}

func TestQueryThatAPlanListsTwiceIsSentOnce(t *testing.T) {
	nodes := &countingNodes{}
	runner := newJobRunner(nodes, zap.NewNop())
	query := work{key: "ask", nodeID: "n1", about: "data"}
	for range 3 {
		runner.assign(t.Context(), []work{query, query})
		runner.wait()
	}
	if got := nodes.queries.Load(); got != 1 {
		t.Errorf("three equal plans have sent %d queries instead of 1", got)
	}
}

package remote

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

var selfTestCall = session.Question[session.None, api.SelfTest]{Name: "self-test"}

// selfTestTimeout is longer than the time limits of the tests themselves.
const selfTestTimeout = 12 * time.Second

func (n *Node) selfTest(ctx context.Context, _ session.None) (api.SelfTest, error) {
	if n.SelfTest == nil {
		return api.SelfTest{}, nil
	}
	return n.SelfTest(ctx), nil
}

// SelfTests makes nodes test themselves. The result is empty for a node that does not answer.
func (n *Nodes) SelfTests(ctx context.Context, nodeIDs []string) map[string]api.SelfTest {
	ctx, cancel := context.WithTimeout(ctx, selfTestTimeout)
	defer cancel()
	answers, _ := selfTestCall.Ask(ctx, n.Sessions, session.None{}, nodeIDs...)
	results := make(map[string]api.SelfTest, len(answers))
	for nodeID, a := range answers {
		results[nodeID] = a.Value
	}
	return results
}

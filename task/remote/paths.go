package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// pathsCall asks a node for the status of its connections to other nodes through the WireGuard network.
var pathsCall = session.Question[pathsArgs, api.UnderlayStatus]{Name: "paths"}

// pathsTimeout limits how long the leader waits for nodes that measure their network paths. A measurement
// takes one or two seconds.
const pathsTimeout = 5 * time.Second

type pathsArgs struct {
	Measure bool
}

func (n *Node) paths(ctx context.Context, a pathsArgs) (api.UnderlayStatus, error) {
	if n.Paths == nil {
		return api.UnderlayStatus{}, errors.New("it is not part of the WireGuard network")
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTimeout)
	defer cancel()
	status, err := n.Paths(ctx, a.Measure)
	if err != nil {
		return api.UnderlayStatus{}, err
	}
	status.Paths = slices.DeleteFunc(status.Paths, func(p api.Path) bool { return p.Kind == api.PathIdle })
	return status, nil
}

// NodePaths implements control.PathReader.
func (n *Nodes) NodePaths(ctx context.Context, nodeIDs []string, measure bool) map[string]api.NodePaths {
	if len(nodeIDs) == 0 {
		return nil
	}
	timeout := 2 * answerTimeout // The links between the nodes may be slow.
	if measure {
		timeout = pathsTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := pathsCall.Ask(ctx, n.Sessions, pathsArgs{measure}, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodePaths, len(found))
	for id, a := range found {
		switch {
		case a.Err == nil:
			answers[id] = api.NodePaths{Status: &a.Value}
		case errors.Is(a.Err, context.DeadlineExceeded):
			answers[id] = api.NodePaths{Error: fmt.Sprintf("no answer within %s", timeout)}
		default:
			answers[id] = api.NodePaths{Error: withoutNodeID(a.Err, id)}
		}
	}
	return answers
}

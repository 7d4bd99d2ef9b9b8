package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// methodPaths asks for a node's paths through the WireGuard network.
const methodPaths = "paths"

// pathsTimeout bounds how long the leader waits for nodes that measure, which takes a second or two.
const pathsTimeout = 5 * time.Second

type pathsArgs struct {
	Measure bool
}

func (n *Node) paths(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var a pathsArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return err
	}
	if n.Paths == nil {
		return errors.New("it is not part of the WireGuard network")
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTimeout)
	defer cancel()
	status, err := n.Paths(ctx, a.Measure)
	if err != nil {
		return err
	}
	status.Paths = slices.DeleteFunc(status.Paths, func(p api.Path) bool { return p.Kind == api.PathIdle })
	return json.NewEncoder(w).Encode(status)
}

// NodePaths implements control.PathReader.
func (n *Nodes) NodePaths(ctx context.Context, nodeIDs []string, measure bool) map[string]api.NodePaths {
	if len(nodeIDs) == 0 {
		return nil
	}
	timeout := 2 * answerTimeout // the links may be slow
	if measure {
		timeout = pathsTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := n.Sessions.Ask(ctx, methodPaths, pathsArgs{measure}, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodePaths, len(found))
	for id, a := range found {
		status := new(api.UnderlayStatus)
		if a.Err == nil {
			a.Err = json.Unmarshal(a.Value, status)
		}
		switch {
		case a.Err == nil:
			answers[id] = api.NodePaths{Status: status}
		case errors.Is(a.Err, context.DeadlineExceeded):
			answers[id] = api.NodePaths{Error: fmt.Sprintf("no answer within %s", timeout)}
		default:
			answers[id] = api.NodePaths{Error: strings.TrimPrefix(a.Err.Error(), "node "+id+" is ")}
		}
	}
	return answers
}

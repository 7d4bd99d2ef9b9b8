package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// methodDisk asks what the engine has on the node's disk, and methodFileSystem only how full that is.
const methodDisk, methodFileSystem = "disk", "file-system"

const (
	// diskTimeout bounds how long the leader waits for the nodes. An engine may need minutes to
	// measure large volumes, so a node answers after diskPatience with what there is by then.
	diskTimeout  = 10 * time.Second
	diskPatience = 8 * time.Second
)

// disk writes what the engine has on its disk.
func (n *Node) disk(ctx context.Context, _ json.RawMessage, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, diskPatience)
	defer cancel()
	out, err := n.Engine.DiskUsage(ctx)
	if err != nil {
		return err
	}
	if out.FileSystem, err = n.FileSystem(ctx); err != nil {
		n.Log.Warn("cannot measure the engine's disk", zap.Error(err)) // the other figures are still useful
	}
	return json.NewEncoder(w).Encode(out)
}

func (n *Node) fileSystem(ctx context.Context, _ json.RawMessage, w io.Writer) error {
	found, err := n.FileSystem(ctx)
	if err != nil {
		return json.NewEncoder(w).Encode(nil) // the node's status says that its engine is unavailable
	}
	return json.NewEncoder(w).Encode(found)
}

// FileSystems returns those with the engines' data, by the nodes that answer.
func (n *Nodes) FileSystems(ctx context.Context) map[string]api.FileSystem {
	found := askAll[api.FileSystem](ctx, n, methodFileSystem, struct{}{})
	maps.DeleteFunc(found, func(_ string, f api.FileSystem) bool { return f.Size == 0 })
	return found
}

// NodeDisks implements control.DiskReader.
func (n *Nodes) NodeDisks(ctx context.Context, nodeIDs []string) map[string]api.NodeDiskUsage {
	if len(nodeIDs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	found, err := n.Sessions.Ask(ctx, methodDisk, struct{}{}, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodeDiskUsage, len(found))
	for id, a := range found {
		u := api.NodeDiskUsage{ID: id, Disk: new(api.NodeDisk)}
		if a.Err == nil {
			a.Err = json.Unmarshal(a.Value, u.Disk)
		}
		if a.Err != nil {
			u.Disk, u.Error = nil, whyNoDisk(id, a.Err)
		}
		answers[id] = u
	}
	return answers
}

func whyNoDisk(nodeID string, err error) string {
	switch {
	case unknown(methodDisk, err):
		return "its version of shoal does not measure its disk; upgrade it"
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("no answer within %s", diskTimeout)
	}
	return strings.TrimPrefix(err.Error(), "node "+nodeID+" is ") // the node's name stands before it
}

package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// diskCall asks a node for the disk usage of its Docker engine. fileSystemCall asks only how full the file
// system with the engine's data is.
var (
	diskCall       = session.Question[session.None, api.NodeDisk]{Name: "disk"}
	fileSystemCall = session.Question[session.None, *api.FileSystem]{Name: "file-system"}
)

const (
	// diskTimeout limits how long the leader waits for the nodes' disk usage. An engine may need minutes to
	// measure large volumes, so a node answers after diskMeasureTimeout with the results that it has by then.
	diskTimeout        = 10 * time.Second
	diskMeasureTimeout = 8 * time.Second
)

// disk returns the disk usage of this node's Docker engine.
func (n *Node) disk(ctx context.Context, _ session.None) (api.NodeDisk, error) {
	ctx, cancel := context.WithTimeout(ctx, diskMeasureTimeout)
	defer cancel()
	out, err := n.Engine.Disk.DiskUsage(ctx)
	if err != nil {
		return api.NodeDisk{}, err
	}
	if n.ContentSize != nil {
		out.Content = n.ContentSize()
	}
	if out.FileSystem, err = n.FileSystem(ctx); err != nil {
		n.Log.Warn("cannot measure the engine's disk", zap.Error(err)) // The other disk usage results are still useful.
	}
	return out, nil
}

func (n *Node) fileSystem(ctx context.Context, _ session.None) (*api.FileSystem, error) {
	found, err := n.FileSystem(ctx)
	if err != nil {
		return nil, nil // The node's status already reports that its engine is unavailable.
	}
	return &found, nil
}

// FileSystems returns the file system that holds the engine's data on each node that answers, keyed by node ID.
func (n *Nodes) FileSystems(ctx context.Context) map[string]api.FileSystem {
	found := map[string]api.FileSystem{}
	for nodeID, f := range askAll(ctx, n, fileSystemCall, session.None{}) {
		if f != nil && f.Size != 0 {
			found[nodeID] = *f
		}
	}
	return found
}

// NodeDisks implements control.DiskReader.
func (n *Nodes) NodeDisks(ctx context.Context, nodeIDs []string) map[string]api.NodeDiskUsage {
	if len(nodeIDs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	found, err := diskCall.Ask(ctx, n.Sessions, session.None{}, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodeDiskUsage, len(found))
	for id, a := range found {
		u := api.NodeDiskUsage{ID: id, Disk: &a.Value}
		if a.Err != nil {
			u.Disk, u.Error = nil, whyNoDisk(id, a.Err)
		}
		answers[id] = u
	}
	return answers
}

func whyNoDisk(nodeID string, err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no answer within %s", diskTimeout)
	}
	return withoutNodeID(err, nodeID)
}

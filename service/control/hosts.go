package control

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Hosts sends the requests for upgrades and reboots to nodes.
type Hosts interface {
	AskHost(ctx context.Context, nodeID string, request api.HostRequest) (api.HostStatus, error)
	// StageOn returns when the node has received and checked the file.
	StageOn(ctx context.Context, nodeID string, file api.ReleaseFile, content io.Reader) error
}

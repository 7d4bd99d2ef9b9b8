// Package cluster has the nodes' common parts: raft among the managers, and the one
// TLS port between all nodes. Package ca has their identities.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"shoal/cluster/ca"
	"shoal/cluster/seal"
	"shoal/cluster/store"
)

// TLSDir and RaftDir return the cluster's directories in a data directory.
func TLSDir(dataDir string) string  { return filepath.Join(dataDir, "tls") }
func RaftDir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// KeyFile returns the path of a manager's data key file, see package seal.
func KeyFile(dataDir string) string { return filepath.Join(RaftDir(dataDir), "key") }

// NodeConfig configures a Node.
type NodeConfig struct {
	DataDir     string
	Credentials *ca.Credentials // ca.Load(TLSDir(DataDir), Key)
	Key         *seal.Key       // of the raft log; managers only
	ListenAddr  string          // DefaultListenAddr if empty
	Start       Start
	After       Epoch        // see RaftConfig
	Machine     StateMachine // managers only
	Nodes       *store.Store // the cluster's nodes, for managers; nil admits every valid certificate
	Resolve     Resolver     // returns other managers' addresses; nil if there are none
	Reach       Reach        // see PortConfig
	Links       Links        // see RaftConfig
	Logger      *zap.Logger

	SnapshotEntries uint64 // see RaftConfig
}

// Node is a member of the cluster: its port, and raft if it is a manager. The
// caller must hold the data directory's lock (LockDir).
type Node struct {
	Port *Port
	Raft *Raft // nil on a worker

	nodes *store.Store
}

// NewNode returns a node; Run starts it.
func NewNode(cfg NodeConfig) *Node {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	log := cfg.Logger.Named("cluster")
	n := &Node{nodes: cfg.Nodes}
	n.Port = NewPort(PortConfig{Addr: cfg.ListenAddr, Credentials: cfg.Credentials, Admit: n.Admit, Reach: cfg.Reach, Logger: log})
	id := cfg.Credentials.Identity()
	if id.Role != ca.RoleManager {
		return n
	}
	resolve := cfg.Resolve
	if resolve == nil {
		resolve = func(nodeID string) (string, error) {
			return "", fmt.Errorf("no address is known for node %s", nodeID)
		}
	}
	n.Raft = NewRaft(RaftConfig{
		Dir:             RaftDir(cfg.DataDir),
		Key:             cfg.Key,
		Start:           cfg.Start,
		After:           cfg.After,
		Machine:         cfg.Machine,
		Transport:       n.Port.RaftTransport(resolve),
		Links:           n.Port.roundTrips.complete(cfg.Links),
		Logger:          log,
		SnapshotEntries: cfg.SnapshotEntries,
	})
	return n
}

// Run runs the node until ctx ends, which is not an error, or until a part fails.
func (n *Node) Run(ctx context.Context) error {
	// The port stays open until raft has stopped: raft may have to transfer
	// leadership.
	portCtx, stopPort := context.WithCancel(context.WithoutCancel(ctx))
	raftCtx, stopRaft := context.WithCancel(ctx)
	defer stopRaft()
	portDone := make(chan error, 1)
	go func() {
		err := n.Port.Run(portCtx)
		stopRaft() // raft needs the port
		portDone <- err
	}()

	// Bind the port first: an address in use is a common mistake, and must not
	// leave a new cluster on disk.
	var err error
	select {
	case <-n.Port.Ready():
		if n.Raft != nil {
			err = n.Raft.Run(raftCtx)
		} else {
			<-raftCtx.Done()
		}
	case <-raftCtx.Done():
	}
	stopPort()
	return errors.Join(err, <-portDone)
}

// Package cluster contains the parts that all nodes share: raft between the managers, and the single TLS port
// over which nodes communicate. Node identities are in package ca.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TLSDir and RaftDir return the subdirectories of a data directory that hold the TLS files and the raft state.
func TLSDir(dataDir string) string  { return filepath.Join(dataDir, "tls") }
func RaftDir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// KeyFile returns the path of a manager's data key file, see package seal.
func KeyFile(dataDir string) string { return filepath.Join(RaftDir(dataDir), "key") }

// ContentDir returns the directory of a manager's content store, which lives and ends with its Raft log and data key.
func ContentDir(dataDir string) string { return filepath.Join(RaftDir(dataDir), "content") }

// NodeConfig configures a Node.
type NodeConfig struct {
	DataDir     string
	Credentials *ca.Credentials // Credentials is the result of ca.Load(TLSDir(DataDir), Key).
	Key         *seal.Key       // Key encrypts the raft log. Only managers have this key.
	ListenAddr  string          // DefaultListenAddr if empty
	InsideAddr  string          // InsideAddr is the port's second address; see PortConfig.
	Start       Start
	// After applies when raft starts in recovery mode: the new epoch (generation of the raft group) is higher
	// than this value.
	After   Epoch
	Machine StateMachine // Machine is the raft state machine. Only managers have it.
	// Nodes is a manager's store of the cluster's nodes. If it is nil, every valid certificate is accepted.
	Nodes *store.Store
	// LastState returns the last state that a leader has sent to this node, also before a restart. The function and its
	// result may be nil.
	LastState func() *api.NodeState
	Resolve   Resolver // Resolve returns the addresses of other managers. It is nil if there are no other managers.
	// Reach chooses whether another node is dialed at its IPv4 or its IPv6 address. If Reach is nil,
	// addresses are dialed as given.
	Reach Reach
	// Links describes the network paths to other managers, so that raft timeouts can be extended for slow
	// paths. If it is nil, one LAN is assumed.
	Links   Links
	Network hostnet.Network // Network is nil for the operating system's network.
	Logger  *zap.Logger

	SnapshotEntries uint64 // SnapshotEntries is the number of raft log entries between snapshots. The default is 10000.
}

// Node is a member of the cluster. It consists of the node's TLS port and, on a manager, raft. The caller
// must hold the data directory's lock (LockDir).
type Node struct {
	Port *Port
	Raft *Raft // nil on a worker

	nodes     *store.Store
	lastState func() *api.NodeState
}

// NewNode returns a node; Run starts it.
func NewNode(cfg NodeConfig) *Node {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	log := cfg.Logger.Named("cluster")
	n := &Node{nodes: cfg.Nodes, lastState: cfg.LastState}
	n.Port = NewPort(PortConfig{
		Addr: cfg.ListenAddr, InsideAddr: cfg.InsideAddr,
		Credentials: cfg.Credentials, Admit: n.Admit, Reach: cfg.Reach, Network: cfg.Network, Logger: log,
	})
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

// Run runs the node until ctx is canceled or one of the node's components fails. Cancellation is not reported
// as an error.
func (n *Node) Run(ctx context.Context) error {
	// The port stays open until raft has stopped: raft may have to transfer
	// leadership.
	portCtx, stopPort := context.WithCancel(context.WithoutCancel(ctx))
	raftCtx, stopRaft := context.WithCancel(ctx)
	defer stopRaft()
	portDone := make(chan error, 1)
	go func() {
		err := n.Port.Run(portCtx)
		stopRaft() // Raft cannot run without the port.
		portDone <- err
	}()

	// Bind the port before starting raft. An address that is already in use is a common mistake, and must not
	// leave the state of a new cluster on disk.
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

// Package membership lets a machine join and leave a cluster, and keeps the raft configuration in sync with
// the set of managers. node.go implements the lifecycle of a node from swarm init to swarm leave, and
// manager.go implements the parts that are specific to managers.
package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// startTimeout bounds how long swarm init waits for the new node to become
	// usable.
	startTimeout = 20 * time.Second
	// roleRetry is the delay before a failed role change is retried. The change may have failed because there
	// was no leader during an election.
	roleRetry = time.Second
)

// Engine describes the container engine for a new node.
type Engine interface {
	Describe(ctx context.Context) (swarm.NodeDescription, error)
}

// Plan holds the identity and keys that a node runs with.
type Plan struct {
	Record      *Record
	Credentials *ca.Credentials // Credentials is nil while the manager is locked.
	KeyStore    *KeyStore       // KeyStore is nil on a worker, and while the manager is locked.
	// Locked is a manager's encrypted data key, if the key must be unlocked before the manager can start.
	Locked *seal.File
	Start  cluster.Start
	// New is true if an init or join operation is waiting for this node to start, and will be rolled back if
	// the start fails.
	New   bool
	Roles chan<- swarm.NodeRole // Roles receives the new role when the managers promote or demote this node.
	// Moves receives a request when the managers want this node to move into the cluster's WireGuard network.
	Moves chan<- Move
	// Retirements receives this node's ID when the managers want the node to leave the cluster.
	Retirements chan<- string
	Network     hostnet.Network // Network is Machine.Network.
}

// Member is a running node of a cluster.
type Member interface {
	// Listen is called before Run. It must not block.
	Listen() error
	// Run runs the member until ctx is canceled or one of its components fails.
	Run(ctx context.Context) error
	// Clear removes everything that belongs to the cluster from this machine. It is called after Run has returned.
	Clear(ctx context.Context) error
	// Parts returns the components of the running cluster member that are needed to manage its membership
	// (type Node), such as its identity and its RPC client.
	Parts() *Parts
}

// Parts holds the components of a running cluster member that are needed to manage its membership (type
// Node), such as its identity, its keys and its RPC client.
type Parts struct {
	Plan
	Heard   <-chan struct{} // Heard is closed when the node has received its first state update from the managers.
	Refused <-chan struct{} // Refused is closed when this machine is rejected because another machine has its identity.
	Client  *rpc.Client     // Client is nil while the manager is locked.
	Manager *Manager        // Manager is nil on a worker, and while the manager is locked.
	// Outside connects to other nodes outside the cluster's WireGuard network. It is nil while the manager is
	// locked (autolock).
	Outside *nodenet.Outside
}

// Welcomed reports whether the node has received its first state from the managers.
func (p *Parts) Welcomed() bool {
	ok, _ := closed(p.Heard)()
	return ok
}

// Node manages this machine's cluster membership, whether or not the machine is currently in a cluster. Its
// Run method executes init, join, leave, unlock and role changes one at a time.
type Node struct {
	dir      string
	engine   Engine
	machine  Machine
	log      *zap.Logger
	requests chan request
	roles    chan swarm.NodeRole
	moves    chan Move
	ready    chan struct{}
	ended    chan struct{}

	retirements chan string

	mu      sync.Mutex
	running *Running  // running is nil if the node is in no cluster or is restarting.
	again   *Identity // again is the node's identity while the cluster member restarts.
	newRole bool      // newRole is true if the cluster member is restarting, or has restarted, only to change its role or address.
	lost    []LostAddress
}

// Running is a cluster member that has been started.
type Running struct {
	Member
	Since time.Time

	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{}
	err    error // err is the reason why the member stopped. It is valid after done is closed.
}

// request is an operation that Node.Run executes.
type request struct {
	do   func(*nodeLoop) error
	done chan error
}

// Machine provides the information about the host that a new cluster needs from its first node.
type Machine struct {
	InUse    func(context.Context) ([]api.Range, error) // InUse returns the IP address ranges that the host itself uses.
	Features []api.Feature
	Underlay func() error // Underlay returns an error if the host cannot be part of a WireGuard network.
	// HostAddrs and Links are used to validate the floating IPs of a new cluster.
	HostAddrs func() ([]api.HostAddr, error)
	Links     control.LinkProber
	// Network connects the host to other nodes. It is nil for the operating system's network.
	Network hostnet.Network
}

// NewNode returns a Node; Run starts it. The caller must hold the lock of dataDir.
func NewNode(dataDir string, engine Engine, machine Machine, log *zap.Logger) *Node {
	return &Node{
		dir: dataDir, engine: engine, machine: machine, log: log, requests: make(chan request), roles: make(chan swarm.NodeRole, 1), moves: make(chan Move, 1),
		ready: make(chan struct{}), ended: make(chan struct{}), retirements: make(chan string, 1),
	}
}

// Ready returns a channel that is closed when Run has resumed the cluster membership saved in the data
// directory, if there is one.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Current returns the running cluster member, or nil if there is none. While the member is restarting, the
// second result is its identity.
func (n *Node) Current() (r *Running, again *Identity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running, n.again
}

// NewRole reports whether the cluster member is restarting, or has restarted, only to change its role or
// address. To users, the node appears to stay in the cluster during such a restart.
func (n *Node) NewRole() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.newRole
}

func (n *Node) do(ctx context.Context, f func(*nodeLoop) error) error {
	r := request{f, make(chan error, 1)}
	select {
	case n.requests <- r:
		return <-r.done
	case <-ctx.Done():
		return ctx.Err()
	case <-n.ended:
		return errNotIn
	}
}

// Init creates a cluster with this machine as its first manager.
func (n *Node) Init(ctx context.Context, req api.InitRequest) (nodeID string, err error) {
	return nodeID, n.do(ctx, func(l *nodeLoop) (err error) { nodeID, err = l.init(ctx, req); return err })
}

// Join adds this machine to an existing cluster.
func (n *Node) Join(ctx context.Context, req swarm.JoinRequest) error {
	return n.do(ctx, func(l *nodeLoop) error { return l.join(ctx, req) })
}

// Leave ends the membership and removes everything that belongs to it: tasks,
// networks, firewall rules, routes and data.
func (n *Node) Leave(ctx context.Context, force bool) error {
	return n.do(ctx, func(l *nodeLoop) error { return l.leave(ctx, force) })
}

// Unlock starts a manager that waits for its unlock key.
func (n *Node) Unlock(ctx context.Context, req swarm.UnlockRequest) error {
	return n.do(ctx, func(l *nodeLoop) error { return l.unlock(ctx, req) })
}

// nodeLoop holds the state of Node.Run.
type nodeLoop struct {
	*Node
	ctx    context.Context
	member func(Plan) Member
	fatal  error // fatal is an error that requires the daemon to stop.

	addresses addressTracker
	// checkAddresses fires when followAddresses should run even though no IP address change was reported.
	checkAddresses <-chan time.Time
}

// Run resumes the cluster membership saved in the data directory, if there is one. It then executes requests
// such as join and leave until ctx is canceled or the running cluster member fails. Run stops on such a
// failure because a node that cannot write its raft log must not keep running. The function in the parameter
// "member" constructs the cluster member and must not open any resources.
func (n *Node) Run(ctx context.Context, member func(Plan) Member) error {
	defer close(n.ended)
	l := &nodeLoop{Node: n, ctx: ctx, member: member}
	if err := l.resume(); err != nil {
		return err
	}
	close(n.ready)
	defer l.stop()
	addressesChanged, stopWatching := watchAddresses(ctx, n.machine.Network, n.log)
	defer stopWatching()
	var (
		role  swarm.NodeRole
		again <-chan time.Time
	)
	for l.fatal == nil {
		var failed <-chan struct{}
		r, _ := n.Current()
		if r != nil {
			failed = r.done
		}
		select {
		case <-ctx.Done():
			return nil
		case <-failed:
			if ctx.Err() != nil {
				return nil
			}
			return r.err
		case r := <-n.requests:
			r.done <- r.do(l)
			continue
		case m := <-n.moves:
			l.fatal = l.moveInside(m)
			continue
		case nodeID := <-n.retirements:
			l.retire(ctx, nodeID)
			continue
		case <-addressesChanged:
			l.fatal = l.followAddresses()
			continue
		case <-l.checkAddresses:
			l.fatal = l.followAddresses()
			continue
		case role = <-n.roles:
		case <-again:
		}
		again = nil
		if err := l.changeRole(ctx, role); err != nil && ctx.Err() == nil {
			n.log.Error("cannot change this node's role; retrying", zap.String("role", string(role)), zap.Error(err))
			again = time.After(roleRetry)
		}
	}
	return l.fatal
}

// resume starts the node with the cluster membership saved in the data directory, if there is one.
func (l *nodeLoop) resume() error {
	if err := finishRestore(l.dir); err != nil {
		return err
	}
	id, ok, err := loadIdentity(l.dir)
	if err != nil {
		return err
	}
	if !ok {
		return l.checkUnused()
	}
	// Save the new format version before writing any data that the previous release could not read.
	if id.Format < id.format(l.dir) {
		if err := id.save(l.dir); err != nil {
			return err
		}
	}
	if id, err = l.updateAddresses(id); err != nil {
		return err
	}
	plan, err := l.openKeys(id)
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("%s says that this node is in a cluster, but the node's certificate or key is missing: %w; "+
			"move the data directory away and join again, or restore a backup (shoal backup restore): %w",
			filepath.Join(l.dir, identityFile), err, errdefs.ErrDataLoss)
	}
	if err != nil {
		return err
	}
	if plan.Locked != nil {
		l.log.Warn("this manager is locked; its tasks and the routing mesh keep running, and it rejoins the other managers after \"shoal swarm unlock\"")
	}
	_, err = l.resumeAs(id, plan)
	return err
}

// resumeAs starts the node with its existing identity.
func (l *nodeLoop) resumeAs(id Identity, plan Plan) (*Running, error) {
	plan.Start, plan.New = cluster.Restart, false
	switch {
	case id.Forced:
		plan.Start = cluster.Recover
	case id.Joining:
		plan.Start = cluster.Join
	}
	return l.startAs(id, plan)
}

// checkUnused rejects a data directory that contains a node's state but no identity file, because the next
// init would overwrite that state.
func (l *nodeLoop) checkUnused() error {
	if _, err := os.Stat(cluster.RaftDir(l.dir)); err != nil {
		return nil
	}
	return errdefs.ErrDataLoss.WithMessage(fmt.Sprintf("%s holds the raft log of a node, but the identity file %s is missing: "+
		"move %s away and join again, or restore a backup (shoal backup restore); "+
		"if the log was left by an interrupted \"swarm init\", nothing is lost",
		l.dir, identityFile, l.dir))
}

// startAs starts a cluster member, which runs until the stop method is called.
func (l *nodeLoop) startAs(id Identity, plan Plan) (*Running, error) {
	plan.Record, plan.Roles, plan.Moves = NewRecord(l.dir, id), l.roles, l.moves
	plan.Retirements = l.retirements
	plan.Network = l.machine.Network
	m := l.member(plan)
	if err := m.Listen(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(l.ctx)
	r := &Running{Member: m, Since: time.Now(), ctx: ctx, cancel: cancel, done: make(chan struct{})}
	l.mu.Lock()
	l.running, l.again, l.lost = r, nil, nil
	l.mu.Unlock()
	l.checkAddresses = time.After(0)
	go func() {
		defer close(r.done)
		r.err = m.Run(ctx)
		if r.err == nil {
			r.err = errors.New("the node stopped unexpectedly without reporting an error")
		}
	}()
	return r, nil
}

// stop stops the running cluster member, if there is one, and waits for it to finish. The member remains the
// current member until then, because a leader still handles requests while it transfers leadership.
func (l *nodeLoop) stop() *Running {
	r, _ := l.Current()
	if r == nil {
		return nil
	}
	r.cancel()
	<-r.done
	l.mu.Lock()
	l.running = nil
	l.mu.Unlock()
	return r
}

// pause stops a cluster member that is about to be restarted with different settings. In the meantime, this
// machine still reports that it is part of a cluster.
func (l *nodeLoop) pause(forRole bool) *Running {
	l.mu.Lock()
	l.newRole = forRole
	if l.running != nil {
		l.again = new(l.running.Parts().Record.Get())
	}
	l.mu.Unlock()
	return l.stop()
}

// await waits until the condition ok is true. The channel that ok returns signals when the condition may have
// changed.
func (r *Running) await(ctx context.Context, what string, ok func() (done bool, again <-chan struct{})) error {
	for {
		done, again := ok()
		if done {
			return nil
		}
		select {
		case <-again:
		case <-r.done:
			return r.err
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return ctx.Err() // The client has disconnected.
			}
			return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("the new node did not %s within %s: see the daemon's log", what, startTimeout))
		}
	}
}

// waitForOwnSession waits until the only manager of a cluster has received its first state update from itself.
// This requires the manager to be able to connect to its own advertised address.
func (r *Running) waitForOwnSession(ctx context.Context) error {
	err := r.await(ctx, "connect to itself", closed(r.Parts().Heard))
	if !errdefs.IsUnavailable(err) {
		return err
	}
	if system, e := systemAddresses(r.Parts().Network); e == nil {
		err = explainSelfUnreachable(r.Parts().Record.Get().AdvertiseAddr, system, err)
	}
	return err
}

// closed returns a condition for await that is true once c is closed.
func closed(c <-chan struct{}) func() (bool, <-chan struct{}) {
	return func() (bool, <-chan struct{}) {
		select {
		case <-c:
			return true, nil
		default:
			return false, c
		}
	}
}

var (
	errNotIn     = errdefs.ErrUnavailable.WithMessage("This node is not part of a swarm")
	errAlreadyIn = errdefs.ErrUnavailable.WithMessage(`This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.`)
)

// invalid returns an error for invalid input, with exactly this message.
func invalid(format string, args ...any) error {
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(format, args...))
}

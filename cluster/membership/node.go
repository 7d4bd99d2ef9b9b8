// Package membership lets a machine join and leave a cluster, and keeps raft's
// servers equal to the managers. node.go has the life of a node from swarm init to
// swarm leave, manager.go a manager's part.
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

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/nodenet"
	"shoal/cluster/rpc"
	"shoal/cluster/seal"
	"shoal/internal/api"
	"shoal/internal/control"
)

const (
	// startTimeout bounds how long swarm init waits for the new node to become
	// usable.
	startTimeout = 20 * time.Second
	// roleRetry is the pause after a failed role change: there may have been no
	// leader during an election.
	roleRetry = time.Second
)

// Engine describes the container engine for a new node.
type Engine interface {
	Describe(ctx context.Context) (swarm.NodeDescription, error)
}

// Plan says with which identity and keys a node runs.
type Plan struct {
	Record      *Record
	Credentials *ca.Credentials // nil while locked
	KeyStore    *KeyStore       // nil on a worker, and while locked
	Locked      *seal.File      // a manager's data key that must be unlocked first
	Start       cluster.Start
	New         bool                  // init or join waits for it, and undoes itself if it fails
	Roles       chan<- swarm.NodeRole // receives when the managers want another role for this node
	Moves       chan<- Move           // receives when they want it in their WireGuard network
}

// Member is a running node of a cluster.
type Member interface {
	// Listen is called before Run. It must not block.
	Listen() error
	// Run runs the member until ctx ends or a part fails.
	Run(ctx context.Context) error
	// Clear removes everything of the cluster from this machine, after Run has
	// ended.
	Clear(ctx context.Context) error
	// Parts returns what Node needs of the member.
	Parts() *Parts
}

// Parts are the parts of a member that Node needs.
type Parts struct {
	Plan
	Heard   <-chan struct{}  // closed when the node has received its first state from the managers
	Client  *rpc.Client      // nil while locked
	Manager *Manager         // nil on a worker, and while locked
	Outside *nodenet.Outside // nil while locked
}

// Welcomed reports whether the node has received its first state from the managers.
func (p *Parts) Welcomed() bool {
	ok, _ := closed(p.Heard)()
	return ok
}

// Node is this machine's membership in a cluster, or in none. Run executes init,
// join, leave, unlock and role changes one at a time.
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

	mu      sync.Mutex
	running *Running  // nil: in no cluster, or restarting
	again   *Identity // the identity while restarting
	newRole bool      // the member restarts, or has restarted, only for another role
}

// Running is a member that runs.
type Running struct {
	Member
	Since time.Time

	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{}
	err    error // why it ended; valid after done is closed
}

// request is an operation for Run.
type request struct {
	do   func(*nodeLoop) error
	done chan error
}

// Machine describes what a new cluster must know of its first node.
type Machine struct {
	InUse    func(context.Context) ([]api.Range, error) // address ranges that it uses itself
	Features []api.Feature
	Underlay func() error // why it cannot be in a WireGuard network
	// HostAddrs and Links serve to check the floating addresses of a new cluster.
	HostAddrs func() ([]api.HostAddr, error)
	Links     control.LinkProber
}

// NewNode returns a Node; Run starts it. The caller must hold the lock of dataDir.
func NewNode(dataDir string, engine Engine, machine Machine, log *zap.Logger) *Node {
	return &Node{
		dir: dataDir, engine: engine, machine: machine, log: log, requests: make(chan request), roles: make(chan swarm.NodeRole, 1), moves: make(chan Move, 1),
		ready: make(chan struct{}), ended: make(chan struct{}),
	}
}

// Ready is closed when Run has resumed the membership in the data directory, if
// there is one.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Current returns the running member, nil if there is none. While a member
// restarts, again is its identity.
func (n *Node) Current() (r *Running, again *Identity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running, n.again
}

// NewRole reports whether the member restarts, or has restarted, only for another role. To
// users, the node is in the cluster all the time.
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

// nodeLoop is the state of Run.
type nodeLoop struct {
	*Node
	ctx    context.Context
	member func(Plan) Member
	fatal  error // why the daemon must stop
}

// Run resumes the membership in the data directory, if there is one, and then
// executes requests until ctx ends or the member fails: a node that cannot write
// its log must not continue as if it could. member builds a Member without opening
// anything.
func (n *Node) Run(ctx context.Context, member func(Plan) Member) error {
	defer close(n.ended)
	l := &nodeLoop{Node: n, ctx: ctx, member: member}
	if err := l.resume(); err != nil {
		return err
	}
	close(n.ready)
	defer l.stop()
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

// resume starts the membership in the data directory, if there is one.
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
	if id.Format < id.format(l.dir) { // saved before anything that the previous release could not read
		if err := id.save(l.dir); err != nil {
			return err
		}
	}
	if id, err = l.updateAddresses(id); err != nil {
		return err
	}
	plan, err := l.openKeys(id)
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("%s says that this node is in a cluster, and its key material is gone: %w; move the data directory away and join again, or restore a backup (shoal backup restore)",
			filepath.Join(l.dir, identityFile), err)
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

// checkUnused refuses a data directory that has a node's state but no identity: the
// next init would overwrite it.
func (l *nodeLoop) checkUnused() error {
	if _, err := os.Stat(cluster.RaftDir(l.dir)); err != nil {
		return nil
	}
	return fmt.Errorf("%s holds the raft log of a node, and %s is missing that says which: move %s away and join again, or restore a backup (shoal backup restore); if it is what an interrupted \"swarm init\" left, nothing is lost",
		l.dir, identityFile, l.dir)
}

// startAs starts a member, which runs until stop.
func (l *nodeLoop) startAs(id Identity, plan Plan) (*Running, error) {
	plan.Record, plan.Roles, plan.Moves = NewRecord(l.dir, id), l.roles, l.moves
	m := l.member(plan)
	if err := m.Listen(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(l.ctx)
	r := &Running{Member: m, Since: time.Now(), ctx: ctx, cancel: cancel, done: make(chan struct{})}
	l.mu.Lock()
	l.running, l.again = r, nil
	l.mu.Unlock()
	go func() {
		defer close(r.done)
		if r.err = m.Run(ctx); r.err == nil {
			r.err = errors.New("the node ended without a reason")
		}
	}()
	return r, nil
}

// stop ends the running member, if there is one, and waits for it. It remains the
// current member until then, because a leader still answers while it transfers
// leadership.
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

// pause stops a member that will restart differently. Meanwhile this machine does
// not appear to be in no cluster.
func (l *nodeLoop) pause(forRole bool) *Running {
	l.mu.Lock()
	l.newRole = forRole
	if l.running != nil {
		l.again = new(l.running.Parts().Record.Get())
	}
	l.mu.Unlock()
	return l.stop()
}

// await waits for a condition; again receives when it may have changed.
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
				return ctx.Err() // the client disconnected
			}
			return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("the new node did not %s within %s: see the daemon's log", what, startTimeout))
		}
	}
}

// hearFromItself waits until a manager that stands alone has received its own state. For that, it
// must reach itself at the address that it tells others.
func (r *Running) hearFromItself(ctx context.Context) error {
	err := r.await(ctx, "hear from itself", closed(r.Parts().Heard))
	if !errdefs.IsUnavailable(err) {
		return err
	}
	if system, e := systemAddresses(); e == nil {
		err = explainSilence(r.Parts().Record.Get().AdvertiseAddr, system, err)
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

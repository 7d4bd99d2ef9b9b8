package membership

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// A lost manager may come back after a backup was restored elsewhere, or after another manager was recovered
// with --force-new-cluster. The returning manager then has an outdated cluster state, and the nodes follow
// the manager that replaced it. It must not consider those nodes down and start their tasks on itself.
// Therefore it asks the nodes which managers they follow: once before it first acts as the leader, and later
// repeatedly for nodes that are not connected.

const (
	// askTime bounds how long one node may take to answer.
	askTime = time.Second
	// remainingRepliesWait is how long a manager that is about to act as the leader waits for more responses after the
	// first node has responded. Nodes that are down must not delay the leader's work.
	remainingRepliesWait = 100 * time.Millisecond
	// firstAsk is how long a manager waits for the first response from a node before it acts as the leader.
	// The wait is needed because all nodes start at the same time after a power failure.
	firstAsk = 3 * time.Second
	// askEvery is the interval between queries to nodes that are not connected. The shorter interval askSoon
	// applies right after startup, when this host's network may only just have come up.
	askEvery, askSoon = 5 * time.Second, 500 * time.Millisecond
	// fastQueryPeriod is how long after startup the shorter interval askSoon is used.
	fastQueryPeriod = 30 * time.Second
	// askAtOnce is the number of randomly chosen nodes that are queried at a time. A single node that follows
	// other managers is enough to show that this manager has been replaced.
	askAtOnce = 16
)

// errReplaced is the error that a manager returns to users after other managers have replaced it.
var errReplaced = errdefs.ErrUnavailable.WithMessage(
	`This manager has an old state of the cluster, and no longer makes changes: while it was down, a backup was restored on another node, or "shoal swarm init --force-new-cluster" was run there, and the nodes now follow that manager. The tasks on this node keep running. To join the new cluster, run "shoal swarm leave --force" here, and then "shoal swarm join" with a token from the new manager. To go back to the old state with all nodes instead, run "shoal swarm init --force-new-cluster" here.`,
)

// Replaced returns an error if the nodes follow other managers that have replaced this manager and its raft group.
func (m *Manager) Replaced() error {
	term := m.cfg.Raft.Stats().Term
	highest, _ := m.cfg.Record.followedEpoch()
	if term > 0 && cluster.EpochOf(term).ReplacedBy(highest) { // A term of 0 means that this manager has no raft log yet.
		return errReplaced
	}
	return nil
}

// LeadUnlessReplaced runs lead until ctx is canceled, but not if other managers have replaced this manager.
func (m *Manager) LeadUnlessReplaced(ctx context.Context, lead func(context.Context) error) error {
	// Skip asking the nodes whether the managers were replaced if this node has already accepted another
	// leader since it started, because that leader has already asked them.
	if !m.cfg.Record.followed.Load() {
		m.askFirst(ctx)
	}
	if err := m.Replaced(); err != nil {
		m.cfg.Log.Error(err.Error())
		<-ctx.Done()
		return ctx.Err()
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return lead(ctx) })
	g.Go(func() error { return m.watchEpoch(ctx) })
	return g.Wait()
}

// askFirst asks the nodes which managers they follow, and repeats until at least one node has responded.
func (m *Manager) askFirst(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstAsk)
	defer cancel()
	for {
		others := m.absentNodes()
		if len(others) == 0 || m.compareEpochs(ctx, others, remainingRepliesWait) {
			return
		}
		if !notify.Sleep(ctx, askSoon) {
			return
		}
	}
}

// watchEpoch returns an error as soon as this manager learns that it has been replaced.
func (m *Manager) watchEpoch(ctx context.Context) error {
	start := time.Now()
	for {
		if err := m.Replaced(); err != nil {
			return err
		}
		pause := askEvery
		if time.Since(start) < fastQueryPeriod && m.cfg.Store.View().Nodes.Len() > 1 {
			pause = askSoon
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.cfg.Record.learned:
		case <-poll.Next(pause):
			m.compareEpochs(ctx, m.absentNodes(), askTime)
		}
	}
}

// AskWithoutLeader asks the nodes which managers they follow for as long as this manager has no leader.
// Otherwise a replaced manager would advise users to force a new cluster, which would take the nodes away
// from the current managers. The answers also lead a manager that has missed its demotion to the leader.
func (m *Manager) AskWithoutLeader(ctx context.Context) error {
	for range poll.Every(ctx, askEvery) {
		if m.Leader() != "" {
			m.replayed.release()
		} else {
			m.compareEpochs(ctx, m.absentNodes(), askTime)
		}
	}
	return ctx.Err()
}

// absentNodes returns the other nodes that have no session with this manager.
func (m *Manager) absentNodes() []*api.Node {
	return absent(m.Self, slices.Collect(m.OwnState().View().Nodes.All()), m.cfg.Connected())
}

// compareEpochs asks some of the given nodes which managers they follow, and reports whether any node
// responded. After the first response, it waits at most the duration rest for the other nodes.
func (m *Manager) compareEpochs(ctx context.Context, nodes []*api.Node, rest time.Duration) (answered bool) {
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return askAll(ctx, nodes[:min(len(nodes), askAtOnce)], rest, func(ctx context.Context, n *api.Node) (answered, enough bool) {
		return m.compareEpoch(ctx, n) == nil, m.Replaced() != nil
	})
}

// askAll queries nodes concurrently. It stops when all nodes have responded, when one response is conclusive,
// or when the duration rest has passed since the first response. It reports whether any node responded.
func askAll(ctx context.Context, nodes []*api.Node, rest time.Duration, ask func(context.Context, *api.Node) (answered, enough bool)) bool {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	var first sync.Once
	var some atomic.Bool
	var g sync.WaitGroup
	for _, n := range nodes {
		g.Go(func() {
			answered, enough := ask(ctx, n)
			if enough {
				cancel()
			}
			if answered {
				some.Store(true)
				first.Do(func() { time.AfterFunc(rest, cancel) })
			}
		})
	}
	g.Wait()
	return some.Load()
}

// compareEpoch exchanges cluster epochs with a node, to learn whether other managers have replaced this
// manager. If this manager is the leader, it also sends its own address and epoch.
func (m *Manager) compareEpoch(ctx context.Context, n *api.Node) error {
	var own EpochMessage
	if m.Leading() {
		id := m.cfg.Record.Get()
		own.Addr = id.AdvertiseAddr
		if self := id.Addrs(); n.Addrs().Avoids(self.Addr) {
			// The error is ignored because the node may still have a route to the manager's first IP address.
			self.Second, _ = id.Second()
			own.Addr = n.Addrs().PortOf(self).String()
		}
		_, own.Claim = m.Claim()
		own.Index = m.cfg.Store.View().Index
	}
	if len(n.Underlay.Endpoints) > 0 {
		return m.compareInAndOutside(ctx, n, own)
	}
	return m.postEpoch(ctx, n.ID, m.addrOf(n), own)
}

// compareInAndOutside exchanges cluster epochs (generations) with a node in a WireGuard network, to learn
// whether other managers have replaced this manager. Such a node accepts WireGuard packets only from the
// managers that it follows, so the request is sent both inside and outside the WireGuard network. It returns
// nil if either request succeeds.
func (m *Manager) compareInAndOutside(ctx context.Context, n *api.Node, own EpochMessage) error {
	var outside EpochMessage
	if id := m.cfg.Record.Get(); id.Restored && m.Leading() {
		// The error is ignored. Without the endpoints, the request still reveals which managers the node follows.
		outside.Endpoints, _ = id.Endpoints()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	inside := make(chan error, 1)
	go func() {
		err := m.postEpoch(ctx, n.ID, m.addrOf(n), own)
		if err == nil && len(outside.Endpoints) == 0 {
			cancel()
		}
		inside <- err
	}()
	if !slices.ContainsFunc(n.OuterAddrs(), func(at netip.AddrPort) bool { return m.postEpoch(ctx, n.ID, at.String(), outside) == nil }) {
		return <-inside
	}
	if len(outside.Endpoints) == 0 {
		cancel()
	}
	<-inside
	return nil
}

func (m *Manager) postEpoch(ctx context.Context, nodeID, addr string, own EpochMessage) error {
	theirs, err := EpochCall.Ask(ctx, m.cfg.Client.ToNode(nodeID, addr), own)
	m.cfg.FollowedEpoch.Receive(theirs.Claim)
	m.learnOfLeader(theirs.Leader)
	return err
}

// learnOfLeader makes a manager without a quorum try its next session with the leader that another node has named.
// The session verifies that leader's certificate and epoch. A known manager keeps its address, because a worker
// could otherwise keep the managers apart.
func (m *Manager) learnOfLeader(leader swarm.Peer) {
	if _, err := netip.ParseAddrPort(leader.Addr); err != nil || m.Raft.Quorum() != cluster.QuorumLost {
		return
	}
	if _, isKnown := m.Known.Addr(leader.NodeID); !isKnown {
		m.Known.Moved(leader.NodeID, leader.Addr)
	}
}

// Claim returns the current raft term and this manager's signed proof that it leads the cluster epoch
// (generation) of that term. It is the Claim callback in session.ServerConfig.
func (m *Manager) Claim() (term uint64, claim []byte) {
	term = m.cfg.Raft.Stats().Term
	return term, m.cfg.FollowedEpoch.claim(term)
}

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
	"golang.org/x/sync/errgroup"

	"shoal/cluster"
	"shoal/internal/api"
	"shoal/internal/notify"
)

// A manager that was lost may come back after a backup was restored elsewhere, or after
// another manager was forced to go on alone. It then has an old state of the cluster, and
// the nodes follow its successor. It must not take them for lost and start their tasks here.
// So it asks the nodes whom they follow: before it leads for the first time, and later those
// that are not connected.

const (
	// askTime bounds how long one node may take to answer.
	askTime = time.Second
	// askRest is how long a manager that is about to lead waits for more answers after the
	// first: nodes that are down must not keep it from its work.
	askRest = 100 * time.Millisecond
	// firstAsk bounds how long a manager waits for the first answer before it leads: after
	// a power failure, all nodes start at the same time.
	firstAsk = 3 * time.Second
	// askEvery is the pause before nodes that are not connected are asked again. Shortly
	// after the start, when this host's network may just have come up, it is shorter.
	askEvery, askSoon = 5 * time.Second, 500 * time.Millisecond
	// soon is how long that is.
	soon = 30 * time.Second
	// askAtOnce is how many are asked together, chosen at random. One that follows other
	// managers is enough.
	askAtOnce = 16
)

// errReplaced is what a replaced manager answers to users.
var errReplaced = errdefs.ErrUnavailable.WithMessage(`This manager has an old state of the cluster, and changes nothing any more: after it was lost, a backup was restored on another node, or "shoal swarm init --force-new-cluster" was used there, and the nodes follow that one. Its tasks go on. To join the new cluster, run "shoal swarm leave --force" here, and then "shoal swarm join" with a token from there. To go back to the old state with all nodes instead, run "shoal swarm init --force-new-cluster" here.`)

// Replaced returns an error if the nodes follow other managers, which have replaced this one
// and its group.
func (m *Manager) Replaced() error {
	term := m.cfg.Raft.Stats().Term
	highest, _ := m.cfg.Record.followedEpoch()
	if term > 0 && cluster.EpochOf(term).ReplacedBy(highest) { // 0: it has no log yet
		return errReplaced
	}
	return nil
}

// LeadUnlessReplaced runs lead until ctx ends, but not while this manager is replaced.
func (m *Manager) LeadUnlessReplaced(ctx context.Context, lead func(context.Context) error) error {
	if !m.cfg.Record.followed.Load() { // otherwise an earlier leader has asked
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

// askFirst asks the nodes whom they follow until one has answered.
func (m *Manager) askFirst(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstAsk)
	defer cancel()
	for {
		others := m.absentNodes()
		if len(others) == 0 || m.compareEpochs(ctx, others, askRest) {
			return
		}
		if !notify.Sleep(ctx, askSoon) {
			return
		}
	}
}

// watchEpoch returns an error once this manager is replaced.
func (m *Manager) watchEpoch(ctx context.Context) error {
	start := time.Now()
	for {
		if err := m.Replaced(); err != nil {
			return err
		}
		pause := askEvery
		if time.Since(start) < soon {
			pause = askSoon
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.cfg.Record.learned:
		case <-time.After(pause):
			m.compareEpochs(ctx, m.absentNodes(), askTime)
		}
	}
}

// AskWithoutLeader asks the nodes whom they follow while this manager knows no leader: users
// would otherwise be told to force a new cluster, which takes the nodes away from today's
// managers.
func (m *Manager) AskWithoutLeader(ctx context.Context) error {
	for range notify.Every(ctx, askEvery) {
		if m.Leader() == "" && m.Replaced() == nil {
			m.compareEpochs(ctx, m.absentNodes(), askTime)
		}
	}
	return ctx.Err()
}

// absentNodes returns the other nodes that have no session with this manager.
func (m *Manager) absentNodes() []*api.Node {
	return absent(m.Self, slices.Collect(m.cfg.Store.View().Nodes.All()), m.cfg.Connected())
}

// compareEpochs asks some of these nodes whom they follow, and reports whether any has answered.
// After the first answer, the others have rest left for theirs.
func (m *Manager) compareEpochs(ctx context.Context, nodes []*api.Node, rest time.Duration) (answered bool) {
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return askAll(ctx, nodes[:min(len(nodes), askAtOnce)], rest, func(ctx context.Context, n *api.Node) (answered, enough bool) {
		return m.compareEpoch(ctx, n) == nil, m.Replaced() != nil
	})
}

// askAll asks nodes at the same time, until all have answered, one answer is enough, or rest
// has passed since the first. It reports whether any has answered.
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

// compareEpoch tells a node where this manager is and in which epoch, if it leads, and learns of
// managers that have replaced it.
func (m *Manager) compareEpoch(ctx context.Context, n *api.Node) error {
	var own epochMessage
	if m.Leading() {
		id := m.cfg.Record.Get()
		own.Addr = id.AdvertiseAddr
		if self := id.Addrs(); n.Addrs().Avoids(self.Addr) {
			self.Second, _ = id.Second() // without it, the node may still have a route to the first
			own.Addr = n.Addrs().PortOf(self).String()
		}
		_, own.Claim = m.Claim()
	}
	if len(n.Underlay.Endpoints) > 0 {
		return m.compareInAndOutside(ctx, n, own)
	}
	return m.postEpoch(ctx, n.ID, m.addrOf(n), own)
}

// compareInAndOutside is compareEpoch for a node in a WireGuard network, which takes packets only from the
// managers that it follows. It returns nil if either way works.
func (m *Manager) compareInAndOutside(ctx context.Context, n *api.Node, own epochMessage) error {
	var outside epochMessage
	if id := m.cfg.Record.Get(); id.Restored && m.Leading() {
		outside.Endpoints, _ = id.Endpoints() // without them, it only learns whom the node follows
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

func (m *Manager) postEpoch(ctx context.Context, nodeID, addr string, own epochMessage) error {
	var theirs epochMessage
	err := m.cfg.Client.Post(ctx, nodeID, addr, PathEpoch, own, &theirs)
	m.cfg.FollowedEpoch.Receive(theirs.Claim)
	return err
}

// Claim implements session.ServerConfig.
func (m *Manager) Claim() (term uint64, claim []byte) {
	term = m.cfg.Raft.Stats().Term
	return term, m.cfg.FollowedEpoch.claim(term)
}

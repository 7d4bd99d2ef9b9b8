package session

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/link"
	"shoal/internal/notify"
)

// heartbeatMonitor decides which nodes are READY and which are DOWN; nothing else
// does. Heartbeats stay in memory; only changes are written to the store.
type heartbeatMonitor struct {
	store  *store.Store
	log    *zap.Logger
	period func() time.Duration
	hosts  reachability
	onDown func(nodeID string) // ends the node's session, if any: the node must send Hello again

	conflicts *conflictResolver

	mu    sync.Mutex
	signs map[string]lastHeartbeat // every node that has sent something since it was last DOWN
	// recentlyDown has nodes that were recently declared DOWN, with the time until
	// which they count as having failed together with others.
	recentlyDown map[string]time.Time
	// arrived is when a node first connected to this leader that was READY before.
	arrived    time.Time
	checkedAll time.Time   // when all metered nodes were last probed
	ready      notify.Chan // wakes run: gossip has news
	joined     notify.Chan // there is a node that run does not know yet

	holding bool // used by run only
}

// reachability is what gossip finds out about the nodes' hosts.
type reachability interface {
	Unreachable(nodeID string) bool
	DaemonDown(nodeID string) bool
	Lost(nodeID string) (since time.Time, sure bool)
	Link(nodeID string) link.Link
	Check(nodeID string)
}

func newHeartbeatMonitor(s *store.Store, log *zap.Logger, period func() time.Duration, hosts reachability, onDown func(string)) *heartbeatMonitor {
	return &heartbeatMonitor{store: s, log: log, period: period, hosts: hosts, onDown: onDown, conflicts: newConflictResolver(s, log), signs: map[string]lastHeartbeat{}, recentlyDown: map[string]time.Time{}, ready: notify.NewChan(), joined: notify.NewChan()}
}

// recordHeartbeat records that a node is alive, and how often it sends heartbeats.
func (p *heartbeatMonitor) recordHeartbeat(nodeID string, r timing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, known := p.signs[nodeID]
	if before.grace > 0 {
		p.arrived = time.Now()
	}
	delete(p.recentlyDown, nodeID)
	p.signs[nodeID] = lastHeartbeat{last: time.Now(), timing: r}
	if !known || r.metered != before.metered {
		p.joined.Notify()
	}
}

// run declares nodes DOWN when they are overdue.
func (p *heartbeatMonitor) run(ctx context.Context) error {
	p.mu.Lock()
	v := p.store.View()
	first := lastHeartbeat{last: time.Now(), timing: timing{period: p.period()}, grace: grace(p.period(), v.Nodes.Len())}
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady {
			first.timing = timingOf(v, n.ID, p.period())
			p.signs[n.ID] = first
		}
	}
	p.mu.Unlock()
	timer := time.NewTimer(0)
	defer timer.Stop()
	due := time.Now()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
		case <-p.ready:
		case <-p.joined:
			if wait := time.Duration(p.store.View().Nodes.Len()) * joinedPerNode; wait < time.Until(due) {
				due = time.Now().Add(wait)
				timer.Reset(wait)
			}
			continue
		}
		if late := time.Since(due); late > maxTimerDelay {
			// This process was suspended or got no CPU: it has received nothing,
			// and heartbeats may wait to be read.
			p.log.Warn("this manager was held up; heartbeat timeouts reset", zap.Duration("for", late))
			p.resetDeadlines()
		}
		now := p.evaluate()
		p.logHold(now)
		for _, id := range now.lapsed {
			p.onDown(id)
		}
		for _, id := range now.lost {
			if err := p.lostHost(ctx, id); err != nil {
				return err
			}
		}
		if !now.hold {
			for _, id := range now.overdue {
				if err := p.down(ctx, id); err != nil {
					return err
				}
				now.next = 0 // writing took time: check the others at once
			}
		}
		// Set both together: the time spent above must not count as a delay.
		due = time.Now().Add(now.next)
		timer.Reset(now.next)
	}
}

// joinedPerNode is how long a node that has connected waits for its first check, for each node of
// the cluster: a check looks at all, and they may all be connecting.
const joinedPerNode = 200 * time.Microsecond

// resetDeadlines restarts every node's timeout.
func (p *heartbeatMonitor) resetDeadlines() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, s := range p.signs {
		s.last = time.Now()
		p.signs[id] = s
	}
}

// evaluate checks the nodes that are READY in the store. A node that left, or whose
// engine is gone, is DOWN already, and a removed one does not count.
func (p *heartbeatMonitor) evaluate() evaluation {
	v := p.store.View()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	ready, others := make(map[string]lastHeartbeat, len(p.signs)), map[string]lastHeartbeat{}
	for id, s := range p.signs {
		n, ok := v.Nodes.Get(id)
		if !ok {
			delete(p.signs, id)
			continue
		}
		s.lost, s.sure = p.hosts.Lost(id)
		s.stall = p.hosts.Link(id).Stall(sessionLosses)
		s.transient = transient(n)
		p.signs[id] = s
		if s.grace > 0 && s.lost.IsZero() && s.last.Before(p.arrived) {
			s.last = p.arrived // as long as others come, it may be waiting for its turn
		}
		if n.Status.State == swarm.NodeStateReady {
			ready[id] = s
		} else {
			others[id] = s
		}
	}
	for id, until := range p.recentlyDown {
		if _, ok := v.Nodes.Get(id); !ok || !now.Before(until) {
			delete(p.recentlyDown, id)
		}
	}
	j := evaluateNodes(ready, len(p.recentlyDown), p.period(), now)
	j.next = min(j.next, p.checkMetered(ready, now))
	// A remaining session of a node that is already DOWN would delay every task
	// that must stop.
	for id, s := range others {
		if left := s.deadline(p.period(), slightlyLate).Sub(now); left > 0 {
			j.next = min(j.next, left)
		} else {
			delete(p.signs, id)
			j.lapsed = append(j.lapsed, id)
		}
	}
	for n := range v.Nodes.All() {
		if n.HostUp && p.hosts.Unreachable(n.ID) {
			j.lost = append(j.lost, n.ID)
		}
	}
	return j
}

// maxTimerDelay is how late the leader's timer may fire before the leader distrusts
// the silence that it observed. On a busy machine timers are late by far less.
const maxTimerDelay = time.Second

// logHold logs when the leader begins to hold, and when it ends.
func (p *heartbeatMonitor) logHold(now evaluation) {
	if now.hold == p.holding {
		return
	}
	p.holding = now.hold
	if now.hold {
		p.log.Error("more than a third of the nodes went silent together, probably because of this manager's network; their tasks stay until some return. Remove lost nodes with \"node rm --force\"", zap.Int("silent", now.silent), zap.Int("nodes", now.nodes), zap.Strings("overdue", now.overdue))
	} else {
		p.log.Info("enough nodes are back or were removed; silent nodes are declared Down again")
	}
}

// lastHeartbeat is what is known of a node's heartbeats.
type lastHeartbeat struct {
	last   time.Time // when it last sent a frame
	timing           // that it uses, as far as it has reported that
	lost   time.Time // since when its host does not answer gossip; zero if it does
	sure   bool      // several nodes agree on that
	// grace is how much longer it may be silent before its first sign to this leader.
	grace   time.Duration
	stall   time.Duration // how much longer its link may delay a heartbeat
	checked bool          // it is metered, and gossip was asked to probe it
	// transient is set if the node is expected to vanish, also with many others.
	transient bool
}

// maxMissedBeats is how many heartbeats may be missing before a node is DOWN if
// gossip finds it unreachable too. Two sources that agree need less time than one.
const maxMissedBeats = 3

// From when on a heartbeat is late, in percent of the interval between two.
const (
	late = 150
	// slightlyLate applies as long as few nodes are: a busy leader may find it of all.
	slightlyLate = 115
	// sureMargin is how much later a host is overdue on whose loss several nodes agree: all
	// nodes that fail together are late before one of them is DOWN.
	sureMargin = 15
)

// deadline returns when a node is overdue unless it sends something. It uses the longer of
// the cluster's period and the one that the node uses, which may not have changed yet.
func (s lastHeartbeat) deadline(period, late time.Duration) time.Time {
	s.period = max(period, s.period)
	switch {
	case s.metered && s.lost.IsZero(): // it notices a broken connection only by its next heartbeat
		return s.last.Add(2*s.interval() + MaxMissedPeriods*s.period + s.grace + s.stall)
	case s.metered:
		return s.last.Add(s.interval() + MaxMissedPeriods*s.period)
	case s.lost.IsZero():
		return s.last.Add(MaxMissedPeriods*s.period + s.grace + s.stall)
	}
	silence := maxMissedBeats * s.interval()
	if s.sure {
		gossip := max(0, s.lost.Sub(s.last)) // how much later gossip had its last answer
		silence = min(silence, gossip+s.interval()*(late+sureMargin)/100)
	}
	return s.last.Add(silence)
}

// isLate reports whether a node is lost, or should have sent a heartbeat by now.
func (s lastHeartbeat) isLate(period, late time.Duration, now time.Time) bool {
	s.period = max(period, s.period)
	return !s.lost.IsZero() || now.Sub(s.last) > s.interval()*late/100
}

// evaluation is the result for all READY nodes.
type evaluation struct {
	overdue []string      // READY nodes whose timeout has passed
	lapsed  []string      // DOWN nodes whose timeout has passed
	lost    []string      // DOWN nodes whose host answered until now
	silent  int           // nodes that became silent together, including these
	nodes   int           // all nodes that count
	hold    bool          // too many at once: do not declare them DOWN
	next    time.Duration // when to check again
}

// evaluateNodes finds the overdue nodes, and whether others failed with them. A
// network failure cuts off all nodes at once, but their last heartbeats are spread
// over one interval, and gossip detects them one by one: when the first is overdue,
// the others still have time left. So nodes that are late with a heartbeat count too,
// and so do the fallen, which were declared DOWN recently.
func evaluateNodes(signs map[string]lastHeartbeat, fallen int, period time.Duration, now time.Time) evaluation {
	j := evaluation{next: MaxMissedPeriods * period}
	j.silent, j.nodes = countSilent(signs, fallen, period, now)
	slightly := fallen
	for _, s := range signs {
		if s.isLate(period, slightlyLate, now) {
			slightly++
		}
	}
	by := time.Duration(slightlyLate)
	if likelyPartition(slightly, fallen+len(signs)) {
		by = late
	}
	for id, s := range signs {
		left := s.deadline(period, by).Sub(now)
		if left <= 0 {
			j.overdue = append(j.overdue, id)
			left = period / beatsPerPeriod // it stays overdue while the leader holds
		}
		j.next = min(j.next, left)
	}
	slices.Sort(j.overdue)
	j.hold = len(j.overdue) > 0 && likelyPartition(j.silent, j.nodes)
	return j
}

// likelyPartition reports whether too many nodes became silent together to have
// died together. Two are never too many, although they may be most of a small
// cluster.
func likelyPartition(silent, nodes int) bool { return silent > 2 && silent*3 > nodes }

// down declares a node DOWN if it is still overdue.
func (p *heartbeatMonitor) down(ctx context.Context, nodeID string) error {
	p.mu.Lock()
	s := p.signs[nodeID]
	period := p.period()
	if time.Now().Before(s.deadline(period, slightlyLate)) { // it sent something while others were written
		p.mu.Unlock()
		return nil
	}
	delete(p.signs, nodeID)
	if !s.transient {
		p.recentlyDown[nodeID] = time.Now().Add(MaxMissedPeriods * period)
	}
	p.mu.Unlock()
	message := "no heartbeat since " + s.last.UTC().Format(time.DateTime) + " UTC"
	changed := false
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if changed = ok && n.Status.State != swarm.NodeStateDown; !changed {
			return nil
		}
		n = api.Clone(n)
		n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown, Message: message, Addr: n.Status.Addr}, time.Now())
		n.HostUp = p.hosts.DaemonDown(nodeID)
		return tx.Put(n)
	})
	if err != nil {
		return fmt.Errorf("note that node %s is down: %w", nodeID, err)
	}
	if changed {
		p.onDown(nodeID)
		p.log.Warn("node is down", zap.String("node", nodeID), zap.String("reason", message))
	}
	return nil
}

// lostHost notes that the host of a DOWN node does not answer any more either.
func (p *heartbeatMonitor) lostHost(ctx context.Context, nodeID string) error {
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok || !n.HostUp {
			return nil
		}
		n = api.Clone(n)
		n.HostUp = false
		return tx.Put(n)
	})
	if err != nil {
		return fmt.Errorf("note that the host of node %s is lost: %w", nodeID, err)
	}
	p.log.Warn("the host of a node that is down does not answer any more", zap.String("node", nodeID))
	return nil
}

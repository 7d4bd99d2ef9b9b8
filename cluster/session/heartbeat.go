package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// heartbeatMonitor is the only component that decides which nodes are READY and which are DOWN. Heartbeats
// are tracked in memory. Only changes of a node's state are written to the store.
type heartbeatMonitor struct {
	store  *store.Store
	log    *zap.Logger
	period func() time.Duration
	hosts  reachability
	onDown func(nodeID string) // onDown closes the node's session, if there is one, so that the node must send its Hello again.

	conflicts *conflictResolver

	mu sync.Mutex
	// lastHeartbeats has an entry for every node that has sent a frame since it was last DOWN.
	lastHeartbeats map[string]lastHeartbeat
	// recentlyDown holds the nodes that were recently declared DOWN. The value is the time until which the
	// node's failure counts as simultaneous with new failures.
	recentlyDown map[string]time.Time
	// arrived is the most recent time at which a node that was READY under the previous leader first
	// connected to this leader.
	arrived    time.Time
	checkedAll time.Time   // checkedAll is when all nodes on metered connections were last probed.
	ready      notify.Chan // ready wakes the run loop when gossip reports a change in reachability.
	joined     notify.Chan // joined tells the run loop that a node has connected which the loop does not track yet.
	// out holds the nodes that are currently in a network outage. blameless holds the nodes that are silent
	// because of the leader's own network. returned holds the nodes whose outage has ended but has not been
	// written to the store yet.
	out, blameless map[string]bool
	returned       []string
	// duplicates records, for each node, when a second machine with the same node identity last reported.
	duplicates map[string]time.Time

	holding, isolated bool // Only the run method uses these fields.
}

// reachability provides what the gossip protocol knows about whether the nodes' hosts are reachable.
type reachability interface {
	Unreachable(nodeID string) bool
	DaemonDown(nodeID string) bool
	Lost(nodeID string) (since time.Time, sure bool)
	Link(nodeID string) link.Link
	Check(nodeID string)
}

func newHeartbeatMonitor(s *store.Store, log *zap.Logger, period func() time.Duration, hosts reachability, onDown func(string)) *heartbeatMonitor {
	return &heartbeatMonitor{
		store: s, log: log, period: period, hosts: hosts, onDown: onDown, conflicts: newConflictResolver(s, log),
		lastHeartbeats: map[string]lastHeartbeat{}, recentlyDown: map[string]time.Time{}, out: map[string]bool{}, blameless: map[string]bool{},
		duplicates: map[string]time.Time{}, ready: notify.NewChan(), joined: notify.NewChan(),
	}
}

// recordHeartbeat records that a node is alive, and how often it sends heartbeats.
func (p *heartbeatMonitor) recordHeartbeat(nodeID string, r timing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recordHeartbeatLocked(nodeID, r)
}

func (p *heartbeatMonitor) recordHeartbeatLocked(nodeID string, r timing) {
	before, known := p.lastHeartbeats[nodeID]
	if before.cutOff {
		p.awaitCutOff(time.Now())
	}
	p.endOutage(nodeID)
	if before.grace > 0 {
		p.arrived = time.Now()
	}
	delete(p.recentlyDown, nodeID)
	p.lastHeartbeats[nodeID] = lastHeartbeat{last: time.Now(), timing: r}
	if !known || r.metered != before.metered {
		p.joined.Notify()
	}
}

// run declares nodes DOWN when their heartbeat timeout has passed.
func (p *heartbeatMonitor) run(ctx context.Context) error {
	p.mu.Lock()
	v := p.store.View()
	first := lastHeartbeat{last: time.Now(), timing: timing{period: p.period()}, grace: grace(p.period(), v.Nodes.Len())}
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady || n.ServesWithoutEngine() {
			first.timing = timingOf(v, n.ID, p.period())
			p.lastHeartbeats[n.ID] = first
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
			// This process was suspended or starved of CPU. It could not receive anything during that time,
			// so heartbeats may still be waiting to be read.
			p.log.Warn("this manager was suspended or starved of CPU; heartbeat timeouts reset", zap.Duration("for", late))
			p.resetDeadlines()
		}
		now := p.evaluate()
		p.logHold(now)
		p.logIsolation(now.isolated)
		for _, id := range now.lapsed {
			if err := p.forgetLiveTasks(ctx, id); err != nil {
				return err
			}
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
				now.next = 0 // The store write took time, so check the other nodes again immediately.
			}
		}
		if err := p.storeOutages(ctx, now); err != nil {
			return err
		}
		for _, id := range now.unique {
			if err := p.clearDuplicate(ctx, id); err != nil {
				return err
			}
		}
		// Set the due time and the timer together, so that the time spent above is not mistaken for a late timer.
		due = time.Now().Add(now.next)
		timer.Reset(now.next)
	}
}

// joinedPerNode, multiplied by the number of nodes in the cluster, is the delay before the first heartbeat
// check of a newly connected node. The delay exists because each check examines all nodes, and all nodes may
// be connecting at the same time.
const joinedPerNode = 200 * time.Microsecond

// resetDeadlines restarts the heartbeat timeout of every node.
func (p *heartbeatMonitor) resetDeadlines() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, s := range p.lastHeartbeats {
		s.last = time.Now()
		p.lastHeartbeats[id] = s
	}
}

// evaluate checks the heartbeats of the nodes that are READY in the store. A node that has left the cluster
// or whose Docker Engine is unavailable is already DOWN, and a removed node is ignored.
func (p *heartbeatMonitor) evaluate() evaluation {
	v := p.store.View()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	ready, others := make(map[string]lastHeartbeat, len(p.lastHeartbeats)), map[string]lastHeartbeat{}
	downAfter := v.Cluster().DownAfter()
	for id, s := range p.lastHeartbeats {
		n, ok := v.Nodes.Get(id)
		if !ok {
			delete(p.lastHeartbeats, id)
			continue
		}
		unreachable := p.hosts.Unreachable(id)
		if s.unreachable && !unreachable && s.awaitedUntil.IsZero() {
			// The node's host is reachable again, but the node may need time to open a new session.
			s.awaitedUntil = now.Add(reconnectTime)
		}
		s.unreachable = unreachable
		s.downAfter, s.useLongTimeout = downAfter, n.Outages.Flapping
		s.lost, s.sure = p.hosts.Lost(id)
		s.stall = p.hosts.Link(id).Stall(sessionLosses)
		s.transient = transient(n)
		p.lastHeartbeats[id] = s
		if s.grace > 0 && s.lost.IsZero() && s.last.Before(p.arrived) {
			s.last = p.arrived // While other nodes are still connecting to the new leader, this node may be waiting for its turn.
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
	isolated := p.isIsolated(v, ready)
	if isolated && !likelyPartition(j.silent, j.nodes) {
		// With so few silent hosts, a real simultaneous failure is plausible. The nodes can therefore still
		// be declared DOWN, but only after the long timeout.
		for id, s := range ready {
			s.useLongTimeout = true
			ready[id] = s
		}
		j = evaluateNodes(ready, len(p.recentlyDown), p.period(), now)
	}
	j.isolated = isolated
	if j.hold || isolated {
		p.markCutOff(ready, j.overdue)
	}
	p.noteOutages(ready, isolated || j.hold)
	j.returned, p.returned = p.returned, nil
	j.next = min(j.next, p.checkMetered(ready, now))
	// Sessions of nodes that are already DOWN must time out as well. Such a leftover session would delay
	// every task that has to stop.
	for id, s := range others {
		if left := s.deadline(p.period(), slightlyLate).Sub(now); left > 0 {
			j.next = min(j.next, left)
		} else {
			delete(p.lastHeartbeats, id)
			j.lapsed = append(j.lapsed, id)
		}
	}
	for n := range v.Nodes.All() {
		if n.HostUp && p.hosts.Unreachable(n.ID) {
			j.lost = append(j.lost, n.ID)
		}
		if n.Outages.Expired(now) {
			j.stable = append(j.stable, n.ID)
		}
		if p.duplicateIsGone(n, now) {
			j.unique = append(j.unique, n.ID)
		}
	}
	removed := func(id string, _ bool) bool {
		_, ok := v.Nodes.Get(id)
		return !ok
	}
	maps.DeleteFunc(p.out, removed)
	maps.DeleteFunc(p.blameless, removed)
	return j
}

// maxTimerDelay is how late the leader's timer may fire before the leader assumes that it was stalled itself
// and ignores missing heartbeats. Even on a busy machine, timers are delayed by far less.
const maxTimerDelay = time.Second

// logHold logs when the leader stops declaring nodes DOWN because too many went silent at once, and when the
// leader resumes declaring them DOWN.
func (p *heartbeatMonitor) logHold(now evaluation) {
	if now.hold == p.holding {
		return
	}
	p.holding = now.hold
	if now.hold {
		p.log.Error("more than a third of the nodes went silent together, probably because of this manager's network; "+
			"their tasks are not rescheduled until some of the nodes reconnect. Remove lost nodes with \"node rm --force\"", zap.Int("silent", now.silent), zap.Int("nodes", now.nodes), zap.Strings("overdue", now.overdue))
	} else {
		p.log.Info("enough nodes have reconnected or were removed; unresponsive nodes are declared Down again")
	}
}

// lastHeartbeat holds the leader's information about a node's heartbeats.
type lastHeartbeat struct {
	last   time.Time // last is when the node last sent a frame.
	timing           // This is the heartbeat timing that the node last reported using.
	// lost is the time since which the node's host has not answered gossip probes. It is zero if the host answers.
	lost time.Time
	sure bool // sure is true if several nodes agree that the host is unreachable.
	// grace is the extra time that the node gets to send its first heartbeat to a new leader.
	grace   time.Duration
	stall   time.Duration // stall is the extra time by which the node's network link may delay a heartbeat.
	checked bool          // checked is true if the node is on a metered connection and gossip has been asked to probe it.
	// transient is true if the node is expected to disappear, possibly at the same time as many other nodes.
	transient bool
	// unreachable is true if the leader's gossip client could not reach the node's host at the last check.
	unreachable bool
	// downAfter is the cluster setting for the minimum time that a node must be silent before it is declared DOWN.
	downAfter time.Duration
	// useLongTimeout is true if gossip results must not shorten the node's heartbeat timeout, because the node is
	// flapping or the leader is isolated.
	useLongTimeout bool
	// cutOff is true if the node went silent together with so many other nodes that the leader suspected a
	// problem with its own network.
	cutOff bool
	// awaitedUntil is the end of the node's grace period for reconnecting. It is zero if the node has no such
	// grace period.
	awaitedUntil time.Time
}

// maxMissedBeats is how many heartbeats a node may miss before it is declared DOWN, if gossip also finds the
// node unreachable. When both sources agree, a shorter timeout is safe.
const maxMissedBeats = 3

// These constants are the thresholds at which a heartbeat counts as late, in percent of the heartbeat interval.
const (
	late = 150
	// slightlyLate is the threshold that is used while only a few nodes are late. A busy leader may see the
	// heartbeats of all nodes exceed it.
	slightlyLate = 115
	// sureMargin is added to the threshold for a late heartbeat when several nodes agree that a host is
	// unreachable. The margin ensures that all nodes that fail together count as late before the first of
	// them is declared DOWN.
	sureMargin = 15
)

// deadline returns the time at which the node times out unless it sends another frame.
func (s lastHeartbeat) deadline(period, late time.Duration) time.Time {
	return slices.MaxFunc([]time.Time{s.timeout(period, late), s.last.Add(s.downAfter + s.sparseAllowance()), s.awaitedUntil}, time.Time.Compare)
}

// timeout returns the node's deadline based on heartbeats and gossip. It uses the longer of the cluster's
// heartbeat period and the node's period, because the node may not have applied a changed period yet.
func (s lastHeartbeat) timeout(period, late time.Duration) time.Time {
	s.period = max(period, s.period)
	switch {
	// A node on a metered connection notices a broken session only when it sends its next heartbeat.
	case s.metered && s.lost.IsZero():
		return s.last.Add(2*s.interval() + MaxMissedPeriods*s.period + s.grace + s.stall)
	case s.metered:
		return s.last.Add(s.interval() + MaxMissedPeriods*s.period)
	case s.lost.IsZero() || s.useLongTimeout:
		return s.last.Add(MaxMissedPeriods*s.period + s.grace + s.stall + s.sparseAllowance())
	}
	silence := maxMissedBeats * s.interval()
	if s.sure {
		gossip := max(0, s.lost.Sub(s.last)) // This is how long after the node's last heartbeat its host last answered gossip.
		silence = min(silence, gossip+s.interval()*(late+sureMargin)/100)
	}
	return s.last.Add(silence)
}

// isLate reports whether a node is unreachable through gossip or should have sent a heartbeat by now.
func (s lastHeartbeat) isLate(period, late time.Duration, now time.Time) bool {
	s.period = max(period, s.period)
	return !s.lost.IsZero() || now.Sub(s.last) > s.interval()*late/100
}

// evaluation is the result of checking the heartbeats of all READY nodes.
type evaluation struct {
	overdue []string      // overdue lists the READY nodes whose heartbeat timeout has passed.
	lapsed  []string      // lapsed lists the DOWN nodes whose heartbeat timeout has passed.
	lost    []string      // lost lists the DOWN nodes whose host was still reachable and has now become unreachable.
	silent  int           // silent is the number of nodes that went silent at about the same time, including the overdue nodes.
	nodes   int           // nodes is the total number of nodes considered.
	hold    bool          // hold is true if too many nodes went silent at once. In that case, they must not be declared DOWN.
	next    time.Duration // next is the delay until the next check.

	isolated bool     // isolated is true if the leader cannot reach any other host.
	returned []string // returned lists the nodes whose network outage has ended.
	stable   []string // stable lists the nodes whose last network outage is old enough to be forgotten.
	unique   []string // unique lists the nodes whose identity is no longer used by a second machine.
}

// evaluateNodes finds the nodes whose heartbeat timeout has passed, and determines whether other nodes failed
// at the same time. A network failure disconnects all nodes at once, but their last heartbeats are spread
// over one interval, and gossip detects the nodes one by one. When the first node times out, the others
// therefore still have time left. For this reason, nodes with a late heartbeat also count as failed, as do
// the nodes recently declared DOWN, whose number is given by fallen.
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
			// The node stays overdue while the leader refrains from declaring nodes DOWN, so check it again
			// after one interval.
			left = period / beatsPerPeriod
		}
		j.next = min(j.next, left)
	}
	slices.Sort(j.overdue)
	j.hold = len(j.overdue) > 0 && likelyPartition(j.silent, j.nodes)
	return j
}

// likelyPartition reports whether so many nodes went silent at once that a network partition is more likely
// than simultaneous node failures. Two silent nodes never count as a partition, even if they are the majority
// of a small cluster.
func likelyPartition(silent, nodes int) bool { return silent > 2 && silent*3 > nodes }

// down declares a node DOWN if its heartbeat timeout is still exceeded.
func (p *heartbeatMonitor) down(ctx context.Context, nodeID string) error {
	p.mu.Lock()
	s := p.lastHeartbeats[nodeID]
	period := p.period()
	// The node sent a frame while the states of other nodes were being written to the store.
	if time.Now().Before(s.deadline(period, slightlyLate)) {
		p.mu.Unlock()
		return nil
	}
	delete(p.lastHeartbeats, nodeID)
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
		n.SetReason(api.ReasonNoHeartbeat)
		n.HostUp = p.hosts.DaemonDown(nodeID)
		return tx.Put(n)
	})
	if err != nil {
		return fmt.Errorf("mark node %s as down: %w", nodeID, err)
	}
	if changed {
		p.onDown(nodeID)
		p.log.Warn("node is down", zap.String("node", nodeID), zap.String("reason", message))
	}
	return nil
}

// lostHost records in the store that the host of a DOWN node has also stopped responding.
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
		return fmt.Errorf("mark the host of node %s as unreachable: %w", nodeID, err)
	}
	p.log.Warn("the host of a down node has become unreachable", zap.String("node", nodeID))
	return nil
}

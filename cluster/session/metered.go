package session

import (
	"bytes"
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// A node with the label api.MeteredLabel is on a metered connection. It sends one heartbeat per minute, and
// the leader sends heartbeats only in reply. Changes that the node does not need immediately are sent with
// that reply, and the data is compressed.

const (
	meteredInterval = time.Minute
	// meteredPause is the maximum reconnection backoff for a node on a metered connection. Each attempt that
	// reaches a manager costs several kilobytes.
	meteredPause = 30 * time.Second
	// meteredPackFrom is the minimum size at which compression saves more bytes than base64 encoding adds.
	meteredPackFrom = 512
)

// timingOf returns the heartbeat timing of a node's session, before any adjustment for the size of the cluster.
func timingOf(v *store.View, nodeID string, period time.Duration) timing {
	if n, _ := v.Nodes.Get(nodeID); n.Metered() {
		return timing{period: period, longer: max(meteredInterval, period), metered: true}
	}
	return timing{period: period}
}

// longestPause returns the maximum reconnection backoff after an error. An attempt that fails to establish a
// TCP connection uses almost no data, so in that case a metered node retries as often as any other node and
// reconnects just as quickly when its link recovers.
func (c *Client) longestPause(err error) time.Duration {
	if op, ok := errors.AsType[*net.OpError](err); !c.metered || ok && op.Op == "dial" {
		return maxPause
	}
	return meteredPause
}

// awaited tracks a reply that a metered node needs before its next heartbeat. Without a separate timeout, a
// lease would expire long before a missed heartbeat revealed that the leader is unreachable. Any data from
// the leader counts as progress, because the reply may be queued behind a large frame.
type awaited struct {
	reads  *atomic.Uint64
	before uint64           // before is the value of the read counter when the request was sent.
	due    <-chan time.Time // due is nil if no request is pending.
}

// within starts the timeout for a request's reply. If an earlier request is still unanswered, the earlier
// deadline stays in effect.
func (a *awaited) within(d time.Duration) {
	if now := a.reads.Load(); a.due == nil || now != a.before {
		a.before, a.due = now, time.After(d)
	}
}

// missing reports whether nothing has arrived from the leader since the request was sent. It is called when
// the reply's timeout expires.
func (a *awaited) missing() bool {
	a.due = nil
	return a.reads.Load() == a.before
}

// postpone reports whether all pending changes can wait until the leader replies to the metered node's next
// heartbeat. If so, connection draining does not wait for this node.
func (w *writer) postpone() bool {
	if !w.told.Load().metered || w.sent.at == nil {
		return false
	}
	// Read the latest entry (round) of the journal of state changes first, and only then check for changes
	// that are specific to this node. This order ensures that the node-specific changes of that entry are
	// already visible.
	end, _, now := w.server.latest()
	var clients map[string]bool
	if set := w.clients.Load(); set != nil {
		clients = *set
	}
	r := w.reader.Load()
	if end == nil || end.series != w.sent.at.series || w.own.waiting() || !maps.Equal(clients, r.clients) || restricts(w.sent.own) {
		return false
	}
	at := w.sent.at
	if w.postponed != nil {
		at = w.postponed
	}
	for at != end.round {
		if at = at.next.Load(); at.concerns(r) {
			return false
		}
	}
	w.postponed = at
	w.progress.skips(now.generation)
	w.server.progress.Notify()
	return true
}

// restricts reports whether the node has a task that accepts connections only from certain clients. Such a
// node needs up-to-date information about those clients.
func restricts(own *ownPart) bool {
	for _, t := range own.tasks {
		if from := t.common.AllowFrom; from == nil || *from != "" {
			return true
		}
	}
	return false
}

// concerns reports whether a journal round has changes that a metered node needs immediately. The node does
// not urgently need the tasks of a service if it shares no network with the service and no client has reached
// the service through the node.
func (at *round) concerns(r *reader) bool {
	for _, part := range []section{{}, {few: true}} {
		for ch := range at.of(r, part) {
			if ch.urgent(r) && !unused(ch, r) {
				return true
			}
		}
	}
	return false
}

// unused reports whether a change affects only tasks to which the node routes no client traffic.
func unused(ch change, r *reader) bool {
	switch c := ch.(type) {
	case *endpointChange:
		return c.was.neededBy(r) && c.is.neededBy(r) && c.sameHead() && c.was.backends.Len() > 0 &&
			!c.was.to.near(r) && !c.is.to.near(r) && !r.reachable(c.is.service)
	case *itemChange:
		return !c.any(func(i *item) bool { return r.needs(i) && (i.service == "" || i.to.near(r) || r.reachable(i.service)) })
	}
	return false
}

// compressForMetered returns the frames of a message in compressed form, keeping their order.
func compressForMetered(shared [][]byte, frames []leaderFrame) (out [][]byte) {
	var objects [][]byte
	flush := func() {
		out, objects = append(out, compressFrom(meteredPackFrom, objects)...), nil
	}
	for _, several := range append(slices.Clip(shared), encode(frames...)) {
		for f := range bytes.Lines(several) {
			if slices.ContainsFunc(unpackable, func(prefix string) bool { return bytes.HasPrefix(f, []byte(prefix)) }) {
				flush()
				out = append(out, f)
			} else {
				objects = append(objects, f)
			}
		}
	}
	flush()
	return out
}

// unpackable lists the prefixes of frames that must not be put into a compressed pack, because nodes do not
// look for these frames inside packs.
var unpackable = []string{`{"Packed":`, `{"Resume":`, `{"Heartbeat":`}

// checkMetered asks gossip to probe all metered nodes if one of them has a late heartbeat or has not opened a
// session with this leader yet. This is the only way to detect that several metered nodes failed together. It
// returns the delay until the next check. The caller must hold p.mu.
func (p *heartbeatMonitor) checkMetered(signs map[string]lastHeartbeat, now time.Time) (next time.Duration) {
	next = meteredInterval
	missed := false
	for id, s := range signs {
		if !s.metered || s.checked {
			continue
		}
		due := s.last.Add(s.interval() + s.period)
		if s.grace > 0 {
			due = s.last.Add(s.period) // By this time, a node that knows about the new leader has had enough time to connect.
		}
		if left := due.Sub(now); left > 0 {
			next = min(next, left)
			continue
		}
		missed = true
		s = p.lastHeartbeats[id]
		s.checked = true
		p.lastHeartbeats[id] = s
		p.hosts.Check(id)
	}
	if missed && now.Sub(p.checkedAll) >= meteredInterval {
		p.checkedAll = now
		for id, s := range signs {
			if s.metered && s.lost.IsZero() {
				p.hosts.Check(id)
			}
		}
	}
	return next
}

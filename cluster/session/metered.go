package session

import (
	"bytes"
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// A node with api.MeteredLabel sends one heartbeat a minute, and the leader sends none but its
// answer. What the node does not need at once goes with that answer, and all is compressed.

const (
	meteredInterval = time.Minute
	// meteredPause bounds the backoff of such a node: each attempt that reaches a manager costs kilobytes.
	meteredPause = 30 * time.Second
	// meteredPackFrom is the size from which compression saves more than base64 adds.
	meteredPackFrom = 512
)

// isMetered reports whether a node's session is metered. n may be nil.
func isMetered(n *api.Node) bool {
	return n.Metered() && slices.Contains(n.Features, api.FeatureMetered)
}

// timingOf returns the timing of a node's session, apart from the size of the cluster.
func timingOf(v *store.View, nodeID string, period time.Duration) timing {
	if n, _ := v.Nodes.Get(nodeID); isMetered(n) {
		return timing{period: period, longer: max(meteredInterval, period), metered: true}
	}
	return timing{period: period}
}

// longestPause bounds the backoff after an error. An attempt that got no TCP connection has cost
// next to nothing, so a metered node is back as soon as any other when its link is.
func (c *Client) longestPause(err error) time.Duration {
	if op, ok := errors.AsType[*net.OpError](err); !c.metered || ok && op.Op == "dial" {
		return maxPause
	}
	return meteredPause
}

// awaited is an answer that a metered node needs before its next heartbeat: a lease would end long
// before that shows that the leader is lost. Anything from the leader counts, as the answer may wait
// behind a large frame.
type awaited struct {
	reads  *atomic.Uint64
	before uint64           // reads when the question was sent
	due    <-chan time.Time // nil if there is no question
}

// within notes a question. An earlier one without an answer keeps its time.
func (a *awaited) within(d time.Duration) {
	if now := a.reads.Load(); a.due == nil || now != a.before {
		a.before, a.due = now, time.After(d)
	}
}

// missing reports whether nothing has come, once the answer is due.
func (a *awaited) missing() bool {
	a.due = nil
	return a.reads.Load() == a.before
}

// postpone reports whether all that has changed can wait for the answer to the node's next
// heartbeat. Connection draining then does not wait for the node.
func (w *writer) postpone() bool {
	if !w.told.Load().metered || w.sent.at == nil {
		return false
	}
	end, _, now := w.server.latest() // before the node's own news: those of this round are there then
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

// restricts reports whether a task of a node accepts only some clients, which it must know.
func restricts(own *ownPart) bool {
	for _, t := range own.tasks {
		if from := t.common.AllowFrom; from == nil || *from != "" {
			return true
		}
	}
	return false
}

// concerns reports whether a round has changes that a metered node needs now. It does not need
// the tasks of a service that it shares no network with, and for which it has had no clients.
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

// unused reports whether a change is only of tasks that a node sends no clients to.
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

// squeeze returns a message with its objects compressed, in the same order.
func squeeze(shared [][]byte, frames []leaderFrame) (out [][]byte) {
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

// unpackable is how those frames of a state begin that nodes do not look for in a pack.
var unpackable = []string{`{"Packed":`, `{"Resume":`, `{"Heartbeat":`}

// checkMetered has gossip probe all metered nodes if one of them is late, or has no session with
// this leader yet: nothing else would show that several are lost together. It returns when to
// look again. The caller holds p.mu.
func (p *heartbeatMonitor) checkMetered(signs map[string]lastHeartbeat, now time.Time) (next time.Duration) {
	next = meteredInterval
	missed := false
	for id, s := range signs {
		if !s.metered || s.checked {
			continue
		}
		due := s.last.Add(s.interval() + s.period)
		if s.grace > 0 {
			due = s.last.Add(s.period) // it has had the time to connect, if it knows of the new leader
		}
		if left := due.Sub(now); left > 0 {
			next = min(next, left)
			continue
		}
		missed = true
		s = p.signs[id]
		s.checked = true
		p.signs[id] = s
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

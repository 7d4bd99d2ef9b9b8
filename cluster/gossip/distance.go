package gossip

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// memberlist uses the same ping timeout for all nodes, and that timeout is tuned for a LAN. For nodes with a
// long round-trip time, this package therefore gives memberlist a synthetic answer immediately, and itself
// waits for the real answer for as long as the node needs. Every real answer, even a late one, is used to
// measure the round-trip time.

const (
	// maxRoundTrip is the maximum round-trip time of a ping. Later answers are ignored.
	maxRoundTrip = 5 * time.Second
	// farFrom is the round-trip time above which memberlist's pings would often time out.
	farFrom = probeTimeout * 3 / 5
)

// roundTrips holds the most recently measured round-trip times to a node.
type roundTrips struct {
	last [8]time.Duration
	n    int // the total number of measurements so far
}

func (r *roundTrips) add(d time.Duration) {
	r.last[r.n%len(r.last)] = d
	r.n++
}

// shortest returns the minimum of the recent round-trip times, which excludes delays caused by CPU
// starvation. It returns 0 if there are no measurements.
func (r *roundTrips) shortest() time.Duration {
	if r.n == 0 {
		return 0
	}
	return slices.Min(r.last[:min(r.n, len(r.last))])
}

// Link returns the known properties of the network path to a node, such as its round-trip time.
func (g *Gossip) Link(nodeID string) link.Link {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[nodeID]; ok {
		return p.link()
	}
	return link.Link{}
}

func (p *peer) link() link.Link {
	return link.Link{RoundTrip: p.trips.shortest(), Underlay: p.underlay}
}

// pingTimeout returns how long the answer to a routine ping may take before the node is probed.
func (p *peer) pingTimeout() time.Duration { return p.trips.shortest()*5/4 + probeTimeout }

// probeLink returns the path that the timeouts of a probe must allow for. Until the node's daemon has answered a ping,
// only the TCP probes that its kernel answered show how far away it is.
func (p *peer) probeLink() link.Link {
	l := p.link()
	if p.trips.n == 0 {
		l.RoundTrip = p.tcpTrips.shortest()
	}
	return l
}

// measuredTCP records how long a node's kernel took to answer a TCP probe.
func (g *Gossip) measuredTCP(p *peer, roundTrip time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.tcpTrips.add(roundTrip)
}

// measured records a direct answer to a ping. The caller holds g.mu.
func (g *Gossip) measured(p *peer, sent time.Time) {
	wasFar := p.link().Far()
	p.direct = time.Now()
	p.trips.add(p.direct.Sub(sent))
	if !wasFar && p.link().Far() && usable(p.Addr) && !g.over {
		// Ping again to confirm the long round-trip time. A daemon that was only paused answers many old
		// pings late, but answers the next ping immediately.
		addr, nonce := p.Addr, p.stamps.next()
		g.wg.Go(func() { g.send(kindPing, pingBody{nonce, g.advertised()}, addr) })
	}
}

// pingNonces generates the nonces for the pings to one node. Each nonce is the ping's send time plus a random
// offset, so the round-trip time can be computed from an answer even after its probe has finished.
type pingNonces struct {
	began    time.Time
	offset   uint64
	answered time.Time // the send time of the most recent ping that was answered
}

func newStamps() pingNonces { return pingNonces{began: time.Now().Add(-1), offset: rand.Uint64()} }

func (s *pingNonces) next() uint64 { return s.offset + uint64(time.Since(s.began)) }

// accept returns when the ping with the given nonce was sent. ok is false for a replayed answer.
func (s *pingNonces) accept(nonce uint64) (sent time.Time, ok bool) {
	sent = s.began.Add(time.Duration(nonce - s.offset))
	if age := time.Since(sent); age < 0 || age > maxRoundTrip || !sent.After(s.answered) {
		return sent, false
	}
	s.answered = sent
	return sent, true
}

// listPing is a memberlist ping that has not been answered yet.
type listPing struct {
	to   *peer
	sent time.Time
}

// sequencedMessage holds the fields of memberlist's ping and ack messages that this package needs.
type sequencedMessage struct {
	SeqNo uint32
	Node  string `codec:",omitempty"`
}

var msgpack codec.MsgpackHandle

func decodeNumbered(msg []byte) (n sequencedMessage, ok bool) {
	return n, codec.NewDecoderBytes(msg[1:], &msgpack).Decode(&n) == nil
}

// ackOf builds the memberlist ack message for the ping with the given sequence number.
func ackOf(seq uint32) []byte {
	b := bytes.NewBuffer([]byte{msgAck})
	_ = codec.NewEncoder(b, &msgpack).Encode(sequencedMessage{SeqNo: seq}) // Writing to a bytes.Buffer cannot fail.
	return b.Bytes()
}

// answersPingsLocally reports whether this package answers memberlist's pings to a node locally, on behalf of that node.
// The caller must hold g.mu.
func (g *Gossip) answersPingsLocally(p *peer) bool {
	return g.isMeteredPath(p) || g.skipsPing(p) || p.Reachability == Alive && p.trips.shortest() > farFrom
}

// outgoing inspects the first message of a packet that memberlist wants to send to a node. It reports whether
// to send the packet, and may return a synthetic answer to pass back to memberlist immediately.
func (g *Gossip) outgoing(msg []byte, to string) (send bool, answer []byte) {
	if len(msg) == 0 || msg[0] == msgAck || msg[0] == msgNack {
		return true, nil // Always send replies, because the other node requested them.
	}
	g.pingMissed(msg)
	var ping sequencedMessage
	isPing := false
	if msg[0] == msgPing {
		ping, isPing = decodeNumbered(msg)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p, known := g.peers[to]
	if !known {
		return !g.metered, nil
	}
	if send = !g.isMeteredPath(p); !isPing {
		return send, nil
	}
	if g.skipsPing(p) {
		return false, ackOf(ping.SeqNo)
	}
	if send {
		g.listPings[ping.SeqNo] = listPing{p, time.Now()}
	}
	if !g.answersPingsLocally(p) {
		return send, nil
	}
	if send {
		time.AfterFunc(p.pingTimeout(), func() { g.overdue(ping.SeqNo) })
	}
	return send, ackOf(ping.SeqNo)
}

// overdue starts a probe of a node if a memberlist ping to that node is still unanswered.
func (g *Gossip) overdue(seq uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ping, ok := g.listPings[seq]; ok && g.peers[ping.to.NodeID] == ping.to {
		ping.to.pinged = true
		g.suspect(ping.to)
	}
}

// incoming inspects the first message of a received memberlist packet, and reports whether to pass the packet
// on to memberlist.
func (g *Gossip) incoming(msg []byte, sender string) bool {
	if id := missedPing(msg); id != "" {
		g.pingMissed(msg)
		g.mu.Lock()
		defer g.mu.Unlock()
		p, ok := g.peers[id]
		if ok && g.skipsPing(p) {
			// Without a real answer, the sender would suspect a healthy node after a single lost ping.
			g.activate()
		}
		// Drop an indirect ping for a node whose pings are answered locally, because the sender must not
		// receive a synthetic answer.
		return !ok || !g.answersPingsLocally(p)
	}
	if len(msg) == 0 || msg[0] != msgAck {
		return true
	}
	ack, ok := decodeNumbered(msg)
	g.mu.Lock()
	defer g.mu.Unlock()
	if ping, asked := g.listPings[ack.SeqNo]; ok && asked && ping.to.NodeID == sender {
		delete(g.listPings, ack.SeqNo)
		g.measured(ping.to, ping.sent)
	}
	return true
}

// pace holds the number of rounds and the timeouts of a probe.
type pace struct {
	rounds             int
	first, round, last time.Duration // durations of the first round, each middle round and the last round
	tcpTimeout         time.Duration // timeout of a TCP probe
}

// unknownRoundTrip is how long a probe waits for an answer from a node that has never answered before, or
// whose link is metered. A mobile link needs this long to wake up.
const unknownRoundTrip = 1500 * time.Millisecond

// paceOf returns the timing of a full probe. In a LAN it has 20 rounds of 25 ms.
func paceOf(l link.Link, unknown bool) pace {
	p := pace{rounds: rounds, round: max(round, l.RoundTrip/5)}
	// Add enough rounds to cover the link's expected outage, so that the usual number of rounds still follows
	// the outage.
	if outage := l.Outage(); outage > 0 {
		p.rounds += int((outage + p.round - 1) / p.round)
	}
	// The first round allows for a full round trip, because most probes finish with the first answer.
	p.first = max(round, l.RoundTrip*5/4)
	p.last = p.round + l.Trips(1)
	if unknown {
		p.last = max(p.last, unknownRoundTrip)
	}
	p.tcpTimeout = rounds*round + p.last - p.round
	return p
}

// recheck returns the timing of the single-round probe that is used for a node that is already known to be down.
func (p pace) recheck(l link.Link) pace {
	wait := recheckTimeout + l.Trips(2)
	return pace{rounds: 1, first: wait, round: wait, last: wait, tcpTimeout: max(p.tcpTimeout, wait)}
}

// wait returns the duration of the given probe round.
func (p pace) wait(round int) time.Duration {
	switch round {
	case 0:
		return p.first
	case p.rounds - 1:
		return p.last
	}
	return p.round
}

// ping sends a ping to a node at one address.
func (g *Gossip) ping(p *peer, addr netip.AddrPort) {
	g.send(kindPing, pingBody{p.stamps.next(), g.advertised()}, addr)
}

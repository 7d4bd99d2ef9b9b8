package gossip

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"shoal/internal/link"
)

// memberlist has one timeout for all nodes, which is that of a LAN. Its pings to nodes that are
// far away are therefore answered here, at once, and the real answer is awaited here, for as long
// as that node needs. All answers, however late, measure the round trip.

const (
	// maxRoundTrip is the age from which an answer does not count.
	maxRoundTrip = 5 * time.Second
	// farFrom is the round trip from which memberlist's pings would often time out.
	farFrom = probeTimeout * 3 / 5
)

// roundTrips are the last ones to a node.
type roundTrips struct {
	last [8]time.Duration
	n    int // measured so far
}

func (r *roundTrips) add(d time.Duration) {
	r.last[r.n%len(r.last)] = d
	r.n++
}

// shortest returns that of the path, without what a lack of CPU has added to some; 0 if there is none.
func (r *roundTrips) shortest() time.Duration {
	if r.n == 0 {
		return 0
	}
	return slices.Min(r.last[:min(r.n, len(r.last))])
}

// Link returns what is known of the path to a node.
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

// measured records a direct answer to a ping. The caller holds g.mu.
func (g *Gossip) measured(p *peer, sent time.Time) {
	wasFar := p.link().Far()
	p.direct = time.Now()
	p.trips.add(p.direct.Sub(sent))
	if !wasFar && p.link().Far() && usable(p.Addr) && !g.over {
		// A daemon that was paused answers many pings late, and the next one at once.
		addr, nonce := p.Addr, p.stamps.next()
		g.wg.Go(func() { g.send(kindPing, call{nonce, g.advertised()}, addr) })
	}
}

// stamps are the nonces of the pings to one node. Each is the time of its ping plus a random
// number, so that an answer tells its round trip also after its probe has ended.
type stamps struct {
	began    time.Time
	offset   uint64
	answered time.Time // when the last ping was sent that has an answer
}

func newStamps() stamps { return stamps{began: time.Now().Add(-1), offset: rand.Uint64()} }

func (s *stamps) next() uint64 { return s.offset + uint64(time.Since(s.began)) }

// accept returns when the ping with a nonce was sent. ok is false for a replayed answer.
func (s *stamps) accept(nonce uint64) (sent time.Time, ok bool) {
	sent = s.began.Add(time.Duration(nonce - s.offset))
	if age := time.Since(sent); age < 0 || age > maxRoundTrip || !sent.After(s.answered) {
		return sent, false
	}
	s.answered = sent
	return sent, true
}

// listPing is a ping of memberlist without an answer.
type listPing struct {
	to   *peer
	sent time.Time
}

// numbered is the part of memberlist's pings and answers that matters here.
type numbered struct {
	SeqNo uint32
	Node  string `codec:",omitempty"`
}

var msgpack codec.MsgpackHandle

func decodeNumbered(msg []byte) (n numbered, ok bool) {
	return n, codec.NewDecoderBytes(msg[1:], &msgpack).Decode(&n) == nil
}

// ackOf returns memberlist's answer to a ping.
func ackOf(seq uint32) []byte {
	b := bytes.NewBuffer([]byte{msgAck})
	_ = codec.NewEncoder(b, &msgpack).Encode(numbered{SeqNo: seq}) // a buffer takes everything
	return b.Bytes()
}

// standsIn reports whether memberlist's pings to a node are answered here. The caller holds g.mu.
func (g *Gossip) standsIn(p *peer) bool {
	return g.spared(p) || p.Reachability == Alive && p.trips.shortest() > farFrom
}

// outgoing handles the first message of a packet that memberlist sends to a node. It returns
// whether to send the packet, and an answer that memberlist is to get at once, if any.
func (g *Gossip) outgoing(msg []byte, to string) (send bool, answer []byte) {
	if len(msg) == 0 || msg[0] == msgAck || msg[0] == msgNack {
		return true, nil // the other node has asked
	}
	g.pingMissed(msg)
	var ping numbered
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
	if send = !g.spared(p); !isPing {
		return send, nil
	}
	if send {
		g.listPings[ping.SeqNo] = listPing{p, time.Now()}
	}
	if !g.standsIn(p) {
		return send, nil
	}
	if send {
		time.AfterFunc(p.trips.shortest()*5/4+probeTimeout, func() { g.overdue(ping.SeqNo) })
	}
	return send, ackOf(ping.SeqNo)
}

// overdue starts a probe if a ping of memberlist still has no answer.
func (g *Gossip) overdue(seq uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ping, ok := g.listPings[seq]; ok && g.peers[ping.to.NodeID] == ping.to {
		ping.to.pinged = true
		g.suspect(ping.to)
	}
}

// incoming handles the first message of a packet for memberlist, and returns whether memberlist
// is to get the packet.
func (g *Gossip) incoming(msg []byte, sender string) bool {
	if id := missedPing(msg); id != "" {
		g.pingMissed(msg)
		g.mu.Lock()
		defer g.mu.Unlock()
		p, ok := g.peers[id]
		return !ok || !g.standsIn(p) // the sender must not get an answer that was made up here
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

// pace is the timing of a probe.
type pace struct {
	rounds             int
	first, round, last time.Duration // lengths of the rounds
	knock              time.Duration // timeout of a TCP probe
}

// unknownRoundTrip is how long a probe waits for the answers of a node that has never sent one,
// or whose link is metered: a mobile link needs that long to wake up.
const unknownRoundTrip = 1500 * time.Millisecond

// paceOf returns the timing of a full probe. In a LAN it has 20 rounds of 25 ms.
func paceOf(l link.Link, unknown bool) pace {
	p := pace{rounds: rounds, round: max(round, l.RoundTrip/5)}
	if outage := l.Outage(); outage > 0 { // the usual rounds follow it
		p.rounds += int((outage + p.round - 1) / p.round)
	}
	p.first = max(round, l.RoundTrip*5/4) // most probes end with the first answer
	p.last = p.round + l.Trips(1)
	if unknown {
		p.last = max(p.last, unknownRoundTrip)
	}
	p.knock = rounds*round + p.last - p.round
	return p
}

// recheck returns the timing of the single round for a node that is known to be down.
func (p pace) recheck(l link.Link) pace {
	wait := recheckTimeout + l.Trips(2)
	return pace{rounds: 1, first: wait, round: wait, last: wait, knock: max(p.knock, wait)}
}

// wait returns the length of a round.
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
	g.send(kindPing, call{p.stamps.next(), g.advertised()}, addr)
}

// Package simnet is an in-memory IPv4 network with TCP and UDP, on which several daemons can run in one
// process. Links can be cut, hosts can lose power, and processes can be killed or paused. Sockets then behave
// as they do with Go on Linux: they return the same errors after the same timeouts.
//
// The package uses only the timers of package time, so it works with any virtual clock. It has no goroutines
// of its own that would have to be stopped.
package simnet

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

const (
	// minLatency and maxLatency bound the one-way latency between two hosts.
	minLatency, maxLatency = 100 * time.Microsecond, 2 * time.Millisecond
	// loopbackLatency is not zero, so that a virtual clock advances while a host talks to itself in a loop.
	loopbackLatency = 20 * time.Microsecond
)

// Network is a set of hosts in one LAN. All methods of all types in this package are safe for concurrent use.
type Network struct {
	seed uint64

	// mu protects the network and all of its hosts, processes and sockets.
	mu     sync.Mutex
	random *rand.Rand
	hosts  []*Host
	loss   float64
	delay  time.Duration
	events eventQueue
}

// link is one direction of the path between two hosts, or the path from a host to itself.
type link struct {
	from, to *Host
	back     *link
	latency  time.Duration
	cuts     int // cuts counts the calls of Cut that Reconnect has not undone.
}

// New returns a network without hosts. The seed determines the latencies and the random packet losses.
func New(seed uint64) *Network {
	return &Network{seed: seed, random: rand.New(rand.NewPCG(seed, 0)), events: eventQueue{start: time.Now()}}
}

// AddHost adds a host that is powered on. It panics if another host has the same name or IP address.
func (n *Network) AddHost(name string, addr netip.Addr) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := newHost(n, name, addr)
	for _, other := range n.hosts {
		if other.name == name || other.addr == addr {
			panic(fmt.Sprintf("simnet: host %s (%s) conflicts with host %s (%s)", name, addr, other.name, other.addr))
		}
		out := &link{from: h, to: other, latency: n.latencyBetween(name, other.name)}
		out.back = &link{from: other, to: h, latency: out.latency, back: out}
		h.links[other.addr], other.links[addr] = out, out.back
	}
	n.hosts = append(n.hosts, h)
	return h
}

// latencyBetween depends only on the seed and the names, so that adding a host does not change other links.
func (n *Network) latencyBetween(a, b string) time.Duration {
	names := fnv.New64a()
	_, _ = names.Write([]byte(min(a, b) + "\x00" + max(a, b))) // Writing to a hash cannot fail.
	return minLatency + time.Duration(rand.New(rand.NewPCG(n.seed, names.Sum64())).Int64N(int64(maxLatency-minLatency)))
}

// Cut drops all packets in one direction between two hosts. A host can always reach itself.
func (n *Network) Cut(from, to string) { n.addCuts(from, to, 1) }

// Reconnect undoes one call of Cut, so that faults can overlap. TCP data that has waited arrives with the next retransmission.
func (n *Network) Reconnect(from, to string) { n.addCuts(from, to, -1) }

func (n *Network) addCuts(from, to string, count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkBetween(from, to)
	if from != to {
		l.cuts = max(0, l.cuts+count)
	}
}

// ReconnectAll undoes every Cut.
func (n *Network) ReconnectAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		for _, l := range h.links {
			l.cuts = 0
		}
	}
}

// Disturb makes all links between hosts lose a fraction of their packets, and delays each packet by a random
// time between delay/2 and delay. Disturb(0, 0) ends the disturbance.
func (n *Network) Disturb(loss float64, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss, n.delay = loss, delay
}

// Reaches reports whether both hosts are powered on and neither direction between them is cut.
func (n *Network) Reaches(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkBetween(from, to)
	return l.isOpen() && l.back.isOpen()
}

// linkBetween panics for an unknown name, because a fault that silently does nothing would weaken a test.
func (n *Network) linkBetween(from, to string) *link {
	return n.host(from).links[n.host(to).addr]
}

func (n *Network) host(name string) *Host {
	for _, h := range n.hosts {
		if h.name == name {
			return h
		}
	}
	panic("simnet: no host is named " + name)
}

func (l *link) isOpen() bool { return l.cuts == 0 && !l.from.off && !l.to.off }

// delivers decides whether one packet arrives.
func (l *link) delivers() bool {
	n := l.from.network
	return l.isOpen() && (l.from == l.to || n.loss == 0 || n.random.Float64() >= n.loss)
}

// travelTime decides how long one packet takes.
func (l *link) travelTime() time.Duration {
	n := l.from.network
	if l.from == l.to || n.delay <= 0 {
		return l.latency
	}
	return l.latency + n.delay - time.Duration(n.random.Int64N(int64(n.delay)))/2
}

package sim

import (
	"context"
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"
)

// These constants define the behavior of the simulated network.
const (
	minDelay = 100 * time.Microsecond
	maxDelay = 2 * time.Millisecond
	// firstRetry is the delay before a lost message is sent again, as in TCP.
	// It doubles with each retry.
	firstRetry = 200 * time.Millisecond
	// resetRate is the fraction of lost messages that reset their connection instead of being retried, so
	// that the sender gets an error immediately.
	resetRate = 0.25
	// patience is the timeout of a request.
	patience = 5 * time.Second
)

// ErrReset means that the connection broke while it carried the message, which
// may or may not have arrived.
var ErrReset = errors.New("connection reset")

// Network is a simulated network between hosts. Each link has its own random number generator derived from
// the seed, so that the faults on one link do not depend on the traffic on other links.
type Network struct {
	seed uint64

	mu    sync.Mutex
	links map[link]*rand.Rand
	cut   map[link]bool
	held  map[string]chan struct{} // held has a channel for each paused host, which Resume closes.
	loss  float64
	twice float64       // probability that a message is duplicated
	slow  time.Duration // The maximum extra delay of a message.
	// far returns the one-way latency of a link. If it is nil, links have no added latency.
	far   func(from, to string) time.Duration
	peers map[string]*Transport
	terms map[uint64]string // leader of each term
	wrong []string          // violations of raft's guarantees

	sent, lost, repeated int
}

type link struct{ from, to string }

// NewNetwork returns a network without faults.
func NewNetwork(seed uint64) *Network {
	return &Network{
		seed: seed, links: map[link]*rand.Rand{}, cut: map[link]bool{}, held: map[string]chan struct{}{},
		peers: map[string]*Transport{}, terms: map[uint64]string{},
	}
}

// Disturb sets the probabilities that a message is lost and that it is
// duplicated, and the maximum extra delay.
func (n *Network) Disturb(loss, twice float64, slow time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss, n.twice, n.slow = loss, twice, slow
}

// Distance sets the one-way latency of each link. The retransmission of a lost message is then delayed by an
// additional round trip.
func (n *Network) Distance(oneWay func(from, to string) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.far = oneWay
}

func (n *Network) distance(l link) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.far == nil {
		return 0
	}
	return n.far(l.from, l.to)
}

// Cut blocks all messages from one host to another. The opposite direction is a
// separate link.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[link{from, to}] = true
}

// Mend unblocks all links that Cut has blocked.
func (n *Network) Mend() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
}

// Pause suspends a simulated host. Messages from and to the host are held until Resume is called.
func (n *Network) Pause(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held[host] == nil {
		n.held[host] = make(chan struct{})
	}
}

// Resume ends the pause of a host.
func (n *Network) Resume(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.held[host]; c != nil {
		close(c)
		delete(n.held, host)
	}
}

// Paused reports whether a host is paused.
func (n *Network) Paused(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held[host] != nil
}

// Gate blocks while a simulated host is paused.
func (n *Network) Gate(ctx context.Context, host string) error {
	for {
		n.mu.Lock()
		c := n.held[host]
		n.mu.Unlock()
		if c == nil {
			return ctx.Err()
		}
		select {
		case <-c:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Wrong returns the violations of raft's guarantees so far.
func (n *Network) Wrong() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wrong
}

// Counts returns the numbers of sent, lost and duplicated messages and of Raft terms, for the report of a
// simulation run.
func (n *Network) Counts() (sent, lost, repeated, terms int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent, n.lost, n.repeated, len(n.terms)
}

func (n *Network) chance(l link) *rand.Rand {
	r := n.links[l]
	if r == nil {
		h := fnv.New64a()
		_, _ = h.Write([]byte(l.from + ">" + l.to)) // Writing to a hash never fails.
		r = rand.New(rand.NewPCG(n.seed, h.Sum64()))
		n.links[l] = r
	}
	return r
}

// Carry transfers a message between hosts and returns when it has arrived.
func (n *Network) Carry(ctx context.Context, from, to string) error {
	if err := n.Gate(ctx, from); err != nil {
		return err
	}
	for retry := firstRetry + 2*n.distance(link{from, to}); ; retry *= 2 {
		delay, lost, reset := n.fate(link{from, to})
		if reset {
			return ErrReset
		}
		if lost {
			delay = retry
		}
		if err := sleep(ctx, delay); err != nil {
			return err
		}
		if !lost {
			return n.Gate(ctx, to)
		}
	}
}

func (n *Network) fate(l link) (delay time.Duration, lost, reset bool) {
	far := n.distance(l)
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.chance(l)
	delay = far + minDelay + time.Duration(r.Int64N(int64(maxDelay-minDelay)))
	if n.slow > 0 {
		delay += time.Duration(r.Int64N(int64(n.slow)))
	}
	n.sent++
	lost = r.Float64() < n.loss
	reset = lost && r.Float64() < resetRate
	lost = lost || n.cut[l]
	if lost {
		n.lost++
	}
	return delay, lost, reset
}

// again reports whether a message is to be duplicated, and after which delay.
func (n *Network) again(l link) (late time.Duration, yes bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.chance(l)
	late = time.Duration(r.Int64N(int64(500 * time.Millisecond)))
	if yes = r.Float64() < n.twice; yes {
		n.repeated++
	}
	return late, yes
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

package sim

import (
	"context"
	"time"
)

func (t *Transport) connected(from *Transport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.streams[from.host] = from
}

// Streams implements cluster.Prober. When a host's daemon dies, its kernel closes the connections. Another
// host notices this only if the network between the two hosts works.
func (t *Transport) Streams(host string) (open int, roundTrip time.Duration, ended <-chan struct{}) {
	t.mu.Lock()
	from := t.streams[host]
	t.mu.Unlock()
	switch {
	case from == nil:
		return 0, 0, nil
	case from.dead.Err() == nil:
		return 1, 2 * maxDelay, from.dead.Done()
	case t.net.reaches(host, t.host):
		return 0, 0, nil
	default:
		return 1, 2 * maxDelay, nil
	}
}

// Probe implements cluster.Prober. A paused host still answers probes, because its kernel keeps running.
func (t *Transport) Probe(ctx context.Context, host string) (refused bool, err error) {
	if err := t.net.Gate(ctx, t.host); err != nil {
		return false, err
	}
	for _, l := range []link{{t.host, host}, {host, t.host}} {
		delay, lost, _ := t.net.fate(l)
		if lost {
			<-ctx.Done() // Wait for the probe's timeout, because a real kernel would retransmit only after a second.
			return false, ctx.Err()
		}
		if err := sleep(ctx, delay); err != nil {
			return false, err
		}
	}
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	return t.net.peers[host].dead.Err() != nil, nil
}

func (n *Network) reaches(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cut[link{from, to}]
}

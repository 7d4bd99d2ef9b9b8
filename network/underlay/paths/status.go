package paths

import (
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// udpTime is how long a relay must be unreachable over UDP before a TCP stream to it is worth trying.
const udpTime = 750 * time.Millisecond

// Unreached returns the sorted addresses of the relays that have no working direct UDP path.
func (t *Table) Unreached(now time.Time) (relays []netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.relays {
		if t.kept(p) && !p.noUDP.IsZero() && now.Sub(p.noUDP) >= udpTime {
			relays = append(relays, p.Addr)
		}
	}
	slices.SortFunc(relays, netip.Addr.Compare)
	return relays
}

// Measure sends one check on the path to every peer, and starts to search for paths to peers that have none.
func (t *Table) Measure(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		t.use(now, p)
		if w := p.current; w != nil {
			t.ask(now, w, p.key)
			if w.kind == api.PathDirect && w.works(now) {
				t.probe(now, w)
			}
		}
	}
}

// Status returns the current state of the paths to all peers.
func (t *Table) Status(now time.Time) api.UnderlayStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := api.UnderlayStatus{Local: t.local, Seen: t.seen()}
	for _, p := range t.peers {
		out := api.Path{To: p.Addr, Kind: api.PathIdle}
		switch w := p.current; {
		case w.works(now) && (t.active[p] || now.Sub(w.answered) < forgetAfter):
			out.Kind, out.RTT, out.Loss, out.Narrow = w.kind, w.rtt, w.loss(), w.narrow()
			if w.kind == api.PathDirect {
				out.Endpoint = w.addr
			} else if w.via != nil {
				out.Via = w.via.Addr
			}
		case !p.lost.IsZero():
			out.Kind = api.PathNone
		}
		s.Paths = append(s.Paths, out)
	}
	slices.SortFunc(s.Paths, func(a, b api.Path) int { return a.To.Compare(b.To) })
	return s
}

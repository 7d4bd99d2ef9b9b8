package session

import (
	"iter"
	"slices"
	"sync/atomic"

	"shoal/cluster/store"
)

// round is one entry of the journal. It is immutable. Sessions hold the round that they
// have read: those that all have passed are garbage.
type round struct {
	// series is the same for rounds that follow each other. A replaced store begins
	// another one.
	series uint64
	number uint64 // counts all since the leader began
	// most and few are the changes in the two sections.
	most  []change
	few   []fewChange
	large large // services, with the highest level of their backends
	level uint8
	// homes has the changes of these backends, by node, and resends is set if their endpoints
	// are sent again.
	homes   map[string][]*backendChange
	resends bool
	// total is the size of the changes up to this one since the leader began, in bytes.
	total uint64
	next  atomic.Pointer[round]
}

// fewChange is a change with the subset of nodes that may need it; level 0 is all.
type fewChange struct {
	hash  uint32
	level uint8
	change
}

// snapshot is a round with the state of the cluster that it leads to.
type snapshot struct {
	*round
	view   *store.View // nil in the one that new sessions begin with
	shared shared
}

// summarize completes a round from its changes.
func (s *snapshot) summarize(changes []change) {
	s.large, s.level = s.shared.endpoints.large, s.shared.endpoints.level
	ingress := func(id string) bool { return isIngress(s.view, id) }
	for _, c := range changes {
		s.total += c.size()
		switch c := c.(type) {
		case *itemChange:
			if c.few && c.near(ingress) {
				s.few = append(s.few, fewChange{change: c})
			} else if c.few {
				s.few = append(s.few, fewChange{c.hash, c.level, c})
			} else if c.near(ingress) || c.everywhere() {
				s.most = append(s.most, c)
			}
		case *endpointChange:
			s.most = append(s.most, c)
			s.addFew(c)
		}
	}
}

// addFew adds the section of few of an endpoint.
func (s *snapshot) addFew(c *endpointChange) {
	large := c.was != nil && c.was.level > 0
	if c.is != nil {
		large = large || c.is.level > 0
		s.resends = s.resends || c.is.level > 0 && (c.was == nil || !slices.Equal(c.was.to.networks, c.is.to.networks))
	}
	for i := range c.backends {
		if b := &c.backends[i]; b.few {
			if s.homes == nil {
				s.homes = map[string][]*backendChange{}
			}
			s.homes[b.home()] = append(s.homes[b.home()], b)
			large = true
		}
	}
	if large {
		s.few = append(s.few, fewChange{change: c})
	}
}

// begin sends a section of all that a node needs.
func (s *snapshot) begin(r *reader, part section, send func([]byte)) {
	if !part.few {
		s.shared.peers.Scan(func(_ string, i *item) bool {
			if r.needs(i) {
				send(i.data)
			}
			return true
		})
	}
	s.shared.remotesOf(r, func(_ string, i *item) {
		if i.level > 0 == part.few && r.needs(i) {
			send(i.data)
		}
	})
	s.shared.endpoints.all.Scan(func(_ string, e *endpoint) bool {
		if e.neededBy(r) {
			e.send(r, part, send)
		}
		return true
	})
}

// follow sends a section of what changed in the round.
func (at *round) follow(r *reader, part section, send func([]byte)) {
	for c := range at.of(r, part) {
		c.read(r, part, send)
	}
}

// of returns the changes of a section that a node may need.
func (at *round) of(r *reader, part section) iter.Seq[change] {
	return func(yield func(change) bool) {
		if !part.few {
			for _, c := range at.most {
				if !yield(c) {
					return
				}
			}
			return
		}
		for i := range at.few {
			if c := &at.few[i]; (r.in(c.hash, c.level) || len(r.clients) > 0) && !yield(c.change) {
				return
			}
		}
	}
}

// move sends what a node needs, or needs no longer, because it has other networks or clients.
func (s *snapshot) move(before, now *reader, send func([]byte)) {
	change := func(c itemChange, had, has bool, gone leaderFrame) {
		if had && !has {
			c.gone = encode(gone)
		}
		c.send(had, has, send)
	}
	for id, i := range s.shared.remotesOfBoth(before, now) {
		change(itemChange{was: i, is: i}, before.needs(i), now.needs(i), leaderFrame{RemoteGone: id})
	}
	s.shared.endpoints.all.Scan(func(id string, e *endpoint) bool {
		had, has := e.neededBy(before), e.neededBy(now)
		switch {
		case has && !had:
			e.send(now, section{}, send)
			e.send(now, section{few: true}, send)
		case had && !has:
			send(encode(leaderFrame{EndpointGone: id}))
		case has && e.level > 0:
			wasNear, isNear := e.to.near(before), e.to.near(now)
			e.backends.Scan(func(task string, b *item) bool {
				change(itemChange{was: b, is: b}, wasNear || before.knows(b), isNear || now.knows(b), leaderFrame{BackendGone: &backendKey{id, task}})
				return true
			})
		}
		return true
	})
}

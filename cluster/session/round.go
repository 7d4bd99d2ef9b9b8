package session

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// round is one immutable entry in the journal of state changes. Each session holds a pointer to the last
// round that it has read, so rounds that all sessions have passed are garbage collected.
type round struct {
	// series has the same value in all consecutive rounds. A new series starts when the store is replaced by
	// a snapshot.
	series uint64
	number uint64 // number counts all rounds since this manager became the leader.
	// most holds the changes that most nodes need, and few holds the changes that only a few nodes need.
	most []change
	few  []fewChange
	// large lists the services whose load balancer backends are known only to subsets of the nodes. level is
	// the highest level among those backends, where level n means that one in 2^n nodes knows the backend.
	large large
	level uint8
	// homes holds the changes to the backends of large services, keyed by the node that runs the backend.
	// resends is true if the endpoint of a large service is sent again in this round.
	homes   map[string][]*backendChange
	resends bool
	// total is the cumulative size in bytes of all changes since this manager became the leader, including
	// this round.
	total uint64
	next  atomic.Pointer[round]
}

// fewChange is a change together with the subset of nodes that may need it. Level 0 means all nodes.
type fewChange struct {
	hash  uint32
	level uint8
	change
}

// snapshot is a journal round together with the cluster state that results from that round.
type snapshot struct {
	*round
	view   *store.View // view is nil in the base snapshot that new sessions start from.
	shared shared
}

// summarize fills in a journal round from its list of changes.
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

// addFew records changes to the endpoint of a large service, whose load balancer backends are each known only
// to a subset of the nodes. The journal entry (round) keeps such changes separate from the changes that most
// nodes need.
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

// begin sends the complete shared cluster state that a node needs at the start of a session. part selects
// either the data that is the same for all nodes on the same networks, or the load balancer backends that
// only a subset of the nodes is told about.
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

// follow sends a node the changes in this entry (round) of the leader's journal of state changes. part
// selects either the changes that most nodes need or the changes that only a few nodes need.
func (at *round) follow(r *reader, part section, send func([]byte)) {
	for c := range at.of(r, part) {
		c.read(r, part, send)
	}
}

// of returns the changes in this entry (round) of the leader's journal that a node may need. part selects
// either the changes that most nodes need or the changes that only a few nodes need.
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

// move sends the additions and removals that a node needs after its networks, or the services that clients
// reach through it, have changed.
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

package session

import (
	"maps"
	"strings"
)

// subscription tracks what has been sent to a node: its node-specific state, and the shared journal up to a
// certain round.
type subscription struct {
	nodeID string
	at     *round   // at is the last round that was sent. It is nil if nothing has been sent yet.
	own    *ownPart // own is the node-specific state, which excludes the shared state in the journal.
	packs  *packs
	has    *digest // has is the digest of the state that the node had before this session. It is nil if the node had no state.

	// reader describes which parts of the cluster state the node needed when the last update was sent. It is
	// nil before the first update.
	reader *reader
}

// catchUp returns the frames that update the node to a later journal round. own is the node-specific state as
// of that round, and clients is the set of services that clients reach through the node.
func (s *subscription) catchUp(to *snapshot, own *ownPart, clients map[string]bool) (out [][]byte) {
	send := func(data []byte) { out = append(out, data) }
	before, now := s.reader, s.reader
	if own != s.own || !maps.Equal(clients, before.clients) {
		now = &reader{home: s.nodeID, networks: newNetworkSet(own.rest.Networks), group: subsetHash(s.nodeID), clients: clients}
	}
	if s.at == nil {
		s.reader = now
		if s.resumes(to, own) {
			out = [][]byte{encode(leaderFrame{Resume: true})}
		} else {
			for _, part := range []section{{}, {few: true}} {
				out = s.shared(out, to.round, part, to.begin)
			}
			s.ownBackends(to, own, send)
		}
	} else {
		resent := false
		for at := s.at; at != to.round; {
			at = at.next.Load()
			for _, part := range []section{{}, {few: true}} {
				out = s.shared(out, at, part, at.follow)
			}
			for _, c := range at.homes[s.nodeID] {
				c.send(c.was != nil, c.is != nil, send)
			}
			resent = resent || at.resends
		}
		if resent {
			s.ownBackends(to, own, send)
		}
		if !before.needsSameAs(now) {
			s.reader = now
			to.move(before, now, send)
		}
	}
	s.at, s.own = to.round, own
	return out
}

// needsSameAs reports whether two recipients of state updates (readers) need the same parts of the shared
// cluster state: they have the same networks, and clients connect to the same services through them.
func (r *reader) needsSameAs(o *reader) bool {
	return r == o || r.networks.key == o.networks.key && maps.Equal(r.clients, o.clients)
}

// resumes reports whether the node already has the complete shared state that a new session would start by sending.
func (s *subscription) resumes(to *snapshot, own *ownPart) bool {
	if s.has == nil {
		return false
	}
	var d digest
	for _, part := range []section{{}, {few: true}} {
		if key, some := s.pack(to.round, part); some {
			d.join(s.packs.digest(key, func(send func([]byte)) { to.begin(s.all(to.round), part, send) }))
		}
	}
	s.ownBackends(to, own, d.add)
	return *s.has == d
}

// pack returns the key under which the compressed data that this node needs from one section of a journal
// entry (round) is cached. some is false if the section is empty.
func (s *subscription) pack(at *round, part section) (key packKey, some bool) {
	key = packKey{at: at.number, whole: s.at == nil, section: part, networks: s.reader.networks.key}
	if !part.few {
		return key, key.whole || len(at.most) > 0
	}
	if len(at.large) == 0 || !key.whole && len(at.few) == 0 {
		return key, false
	}
	key.group, key.clients = s.reader.groupAt(at), strings.Join(s.reader.largeClients(at.large), " ")
	return key, true
}

// all returns a description (reader) of the group of nodes that need the same data from a journal entry
// (round) as this node. These nodes share one compressed copy of the data.
func (s *subscription) all(at *round) *reader {
	all := *s.reader
	all.home, all.group = "", all.groupAt(at)
	return &all
}

// shared appends to out the frames that read produces for one section of a round. The frames are read and
// compressed only once for all nodes that need the same data.
func (s *subscription) shared(out [][]byte, at *round, part section, read func(r *reader, part section, send func([]byte))) [][]byte {
	key, some := s.pack(at, part)
	if !some {
		return out
	}
	return append(out, s.packs.get(key, func() (out [][]byte) {
		read(s.all(at), part, func(data []byte) { out = append(out, data) })
		return out
	})...)
}

// ownBackends sends a node the load balancer backends that run on that node itself, if they are missing from
// the compressed data that the node shares with other nodes.
func (s *subscription) ownBackends(to *snapshot, own *ownPart, send func([]byte)) {
	if len(to.large) == 0 {
		return
	}
	all := s.all(to.round)
	for id, t := range own.tasks {
		e := to.shared.endpoints.get(t.task.ServiceID)
		if !e.neededBy(s.reader) || e.to.near(s.reader) {
			continue
		}
		if b, ok := e.backends.Get(id); ok && !all.knows(b) {
			send(b.data)
		}
	}
}

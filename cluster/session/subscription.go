package session

import (
	"maps"
	"strings"
)

// subscription is what a node was sent: its own part of the state, and the journal up to
// a round.
type subscription struct {
	nodeID string
	at     *round   // nil: nothing
	own    *ownPart // without what the journal has
	packs  *packs
	has    *digest // what the node had before this session; nil if nothing

	reader *reader // as of the last round; nil before it
}

// catchUp returns the frames that bring the node to a later round. own is its part as of
// that round, and clients are the services that clients reach through it.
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
		if !before.like(now) {
			s.reader = now
			to.move(before, now, send)
		}
	}
	s.at, s.own = to.round, own
	return out
}

// like reports whether both readers need the same.
func (r *reader) like(o *reader) bool {
	return r == o || r.networks.key == o.networks.key && maps.Equal(r.clients, o.clients)
}

// resumes reports whether the node has all that a session would begin with.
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

// pack returns the key of a section for the node. some is false if there is nothing in it.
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

// all returns what all nodes read that share the packs of a round with this one.
func (s *subscription) all(at *round) *reader {
	all := *s.reader
	all.home, all.group = "", all.groupAt(at)
	return &all
}

// shared adds what read sends of a section. It is read and compressed once for all nodes that
// need the same.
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

// ownBackends sends the backends that the node runs and that its packs lack.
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

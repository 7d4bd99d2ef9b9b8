package session

import (
	"slices"
	"strings"
	"unique"

	"shoal/internal/api"
)

// reader is a node that reads the journal, or all nodes that share a pack.
type reader struct {
	self     string          // the node, whose own objects are left out; "" for a pack, which has them
	home     string          // the node, which knows all backends that it runs; "" for a pack
	networks networkSet      // that the node has
	group    uint32          // see subset.go
	clients  map[string]bool // services that clients reach through the node, by ID
}

// networkSet has the IDs of networks. Each change is compared with that of every node, so it is small.
type networkSet struct {
	ingress string   // "" if there is none
	others  []string // sorted
	key     unique.Handle[string]
}

func newNetworkSet(networks map[string]*api.Network) (s networkSet) {
	for id, n := range networks {
		if n.Spec.Ingress {
			s.ingress = id
		} else {
			s.others = append(s.others, id)
		}
	}
	slices.Sort(s.others)
	s.key = unique.Make(s.ingress + " " + strings.Join(s.others, " "))
	return s
}

func (s *networkSet) hasOther(id string) bool {
	_, ok := slices.BinarySearch(s.others, id)
	return ok
}

// audience selects the nodes that need an object. The zero audience is none.
type audience struct {
	everywhere bool
	networks   []string // or the nodes on any of these
	except     string   // a node that does not need it, as the object is its own
}

// includes reports whether a node needs the object. r may be nil: a node that has nothing.
func (a *audience) includes(r *reader) bool {
	return r != nil && (a.everywhere || a.on(r)) && (a.except != r.self || a.except == "")
}

// on reports whether a node is on one of the networks.
func (a *audience) on(r *reader) bool {
	return slices.Contains(a.networks, r.networks.ingress) || a.near(r)
}

// near reports whether a node is on one of the networks besides ingress, which all have.
func (a *audience) near(r *reader) bool {
	return len(r.networks.others) > 0 && slices.ContainsFunc(a.networks, r.networks.hasOther)
}

// item is a peer, a remote task or a backend.
type item struct {
	to   audience
	data []byte
	subset
}

// needs reports whether a node needs a peer or a remote. Nodes answer clients on the ingress
// network by the node that these came in by. So they need no route there, except to tasks
// that they have sent clients to.
func (r *reader) needs(i *item) bool {
	switch {
	case i == nil || !i.to.includes(r) || len(i.to.networks) > 0 && !i.to.on(r):
		return false
	case i.to.near(r):
		return true
	}
	return i.to.everywhere && r.knows(i)
}

// section is a part of the journal that nodes read in one go.
type section struct {
	// few selects what only some nodes need to know of all that could: backends of large
	// services. Other objects are the same for all nodes on the same networks.
	few bool
}

// change is one object of a round.
type change interface {
	// read sends what a node needs of one section.
	read(r *reader, s section, send func([]byte))
	// urgent reports whether the change has something for a node that cannot wait for the
	// next heartbeat.
	urgent(r *reader) bool
	// size is about what the change keeps in memory.
	size() uint64
}

// itemChange replaces a peer, a remote or a backend: nil is none.
type itemChange struct {
	was, is *item
	gone    []byte // for nodes that do not need it any more
	// few is the smaller subset of both, and section. A round has many changes, and many nodes
	// look for those of their subset.
	few   bool
	hash  uint32
	level uint8
}

func newItemChange(was, is *item) itemChange {
	c := itemChange{was: was, is: is}
	for _, i := range []*item{was, is} {
		if i == nil {
			continue
		}
		if c.few = c.few || i.level > 0; c.hash == 0 || i.level < c.level {
			c.hash, c.level = i.hash, i.level
		}
	}
	return c
}

func (c *itemChange) read(r *reader, s section, send func([]byte)) {
	if c.few == s.few {
		c.send(r.needs(c.was), r.needs(c.is), send)
	}
}

func (c *itemChange) send(had, has bool, send func([]byte)) {
	switch {
	case has && !(had && c.sameData()):
		send(c.is.data)
	case had && !has:
		send(c.gone)
	}
}

func (c *itemChange) sameData() bool { return &c.was.data[0] == &c.is.data[0] }

func (c *itemChange) urgent(r *reader) bool {
	had, has := r.needs(c.was), r.needs(c.is)
	if had && !has && c.is == nil && c.was.finishing {
		return c.was.to.near(r) // the route of a task that has ended
	}
	return had != has || had && !c.sameData()
}

func (c *itemChange) size() uint64 {
	n := len(c.gone)
	if c.is != nil {
		n += len(c.is.data)
	}
	return uint64(n)
}

// near reports whether nodes on another network than ingress may need the object.
func (c *itemChange) near(ingress func(networkID string) bool) bool {
	return c.any(func(i *item) bool {
		return slices.ContainsFunc(i.to.networks, func(id string) bool { return !ingress(id) })
	})
}

// everywhere reports whether nodes may need the object whatever their networks.
func (c *itemChange) everywhere() bool { return c.any(func(i *item) bool { return i.to.everywhere }) }

func (c *itemChange) any(is func(*item) bool) bool {
	return c.was != nil && is(c.was) || c.is != nil && is(c.is)
}

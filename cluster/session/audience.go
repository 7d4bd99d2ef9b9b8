package session

import (
	"slices"
	"strings"
	"unique"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// reader describes a recipient of the journal of state changes: either one node, or all nodes that share a
// pack of frames.
type reader struct {
	// self is the ID of the receiving node, whose own objects are left out of the updates. It is "" for a
	// batch of updates (pack) that several nodes share, which includes these objects.
	self string
	// home is the ID of the receiving node, which is told about all load balancer backends that run on it. It
	// is "" for a batch of updates (pack) that several nodes share.
	home     string
	networks networkSet      // networks that the node is attached to
	group    uint32          // the node's group, which selects its subset of backends; see subset.go
	clients  map[string]bool // IDs of the services that clients connect to through this node
}

// networkSet holds the IDs of a node's networks. It is kept compact because every change is compared with the
// set of every node.
type networkSet struct {
	ingress string   // ID of the ingress network, or "" if there is none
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

// audience selects the nodes that need to be told about an object. The zero value selects no node.
type audience struct {
	everywhere bool
	networks   []string // If everywhere is false, the nodes on any of these networks are selected.
	except     string   // ID of a node that is excluded because the object is its own
}

// includes reports whether the node that r describes must be told about the object. A nil r stands for a node
// that has not received any state, and the result is then false.
func (a *audience) includes(r *reader) bool {
	return r != nil && (a.everywhere || a.on(r)) && (a.except != r.self || a.except == "")
}

// on reports whether a node is attached to one of the audience's networks.
func (a *audience) on(r *reader) bool {
	return slices.Contains(a.networks, r.networks.ingress) || a.near(r)
}

// near reports whether a node is attached to one of the audience's networks other than the ingress network,
// which all nodes have.
func (a *audience) near(r *reader) bool {
	return len(r.networks.others) > 0 && slices.ContainsFunc(a.networks, r.networks.hasOther)
}

// item is an encoded journal entry that describes a peer node, a task on another node, or a service backend.
type item struct {
	to   audience
	data []byte
	subset
}

// needs reports whether a node needs to know about a peer node or a remote task. On the ingress network,
// replies to a client go back through the node that the client connected to. A node therefore only needs
// ingress routes to the tasks that it has forwarded clients to.
func (r *reader) needs(i *item) bool {
	switch {
	case i == nil || !i.to.includes(r) || len(i.to.networks) > 0 && !i.to.on(r):
		return false
	case i.to.near(r):
		return true
	}
	return i.to.everywhere && r.knows(i)
}

// section is a part of the journal of state changes that is read for a node in one pass.
type section struct {
	// few selects the section with the backends of large services, each of which only a subset of the nodes
	// is told about. All other objects are the same for all nodes on the same networks.
	few bool
}

// change is the change to one object in a round of the journal.
type change interface {
	// read calls the send function with each frame (update message) that a node needs for this change. Only
	// frames in the given section of the journal of state changes are included.
	read(r *reader, s section, send func([]byte))
	// urgent reports whether a node must receive the change immediately instead of with the next heartbeat.
	urgent(r *reader) bool
	// size returns the approximate memory use of the change in bytes.
	size() uint64
}

// itemChange replaces the entry for a peer node, a remote task or a backend. A nil was or is means that the
// entry did not exist before or does not exist afterward.
type itemChange struct {
	was, is *item
	gone    []byte // removal frame for nodes that no longer need the entry
	// few, hash and level cache which nodes must be told about this change. few is true for a backend of a
	// large service, which only a subset of the nodes knows. hash and level select that subset, and come from
	// the old or the new entry, whichever has the lower subset level. The values are cached because one
	// journal round has many changes, and many nodes search these changes for their own subset.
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
		c.few = c.few || i.level > 0
		if c.hash == 0 || i.level < c.level {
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
		return c.was.to.near(r) // The change removes the route to a task that has exited.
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

// near reports whether nodes may need the changed object because of a network other than the ingress network.
func (c *itemChange) near(ingress func(networkID string) bool) bool {
	return c.any(func(i *item) bool {
		return slices.ContainsFunc(i.to.networks, func(id string) bool { return !ingress(id) })
	})
}

// everywhere reports whether nodes may need the changed object regardless of the networks they are on.
func (c *itemChange) everywhere() bool { return c.any(func(i *item) bool { return i.to.everywhere }) }

func (c *itemChange) any(is func(*item) bool) bool {
	return c.was != nil && is(c.was) || c.is != nil && is(c.is)
}

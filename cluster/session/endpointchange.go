package session

import "bytes"

// endpointChange replaces a service's endpoint. A nil was or is means that the endpoint did not exist before
// or does not exist afterward.
type endpointChange struct {
	was, is  *endpoint
	backends []backendChange // changes to the backends; used if the endpoint exists both before and after the change
	gone     []byte
}

// backendChange is a change to one backend of a service endpoint that a node already receives.
type backendChange struct{ itemChange }

func (c *backendChange) readBy(r *reader, near bool, send func([]byte)) {
	c.send(c.was != nil && (near || r.knows(c.was)), c.is != nil && (near || r.knows(c.is)), send)
}

func (c *backendChange) home() string {
	if c.is != nil {
		return c.is.home
	}
	return c.was.home
}

func (e *endpoint) neededBy(r *reader) bool { return e != nil && e.to.includes(r) }

func (c *endpointChange) read(r *reader, s section, send func([]byte)) {
	had, has := c.was.neededBy(r), c.is.neededBy(r)
	switch {
	case had && has && c.was.to.near(r) == c.is.to.near(r):
		if !s.few && !c.sameHead() {
			send(c.is.head)
		}
		near := c.is.to.near(r)
		all := near || r.reachable(c.is.service)
		for i := range c.backends {
			if b := &c.backends[i]; b.few == s.few && (all || r.in(b.hash, b.level) || r.home != "") {
				b.readBy(r, near, send)
			}
		}
		return
	case had && !s.few:
		send(c.gone)
	}
	if has {
		c.is.send(r, s, send)
	}
}

func (c *endpointChange) sameHead() bool { return bytes.Equal(c.was.head, c.is.head) }

func (c *endpointChange) urgent(r *reader) bool {
	had, has := c.was.neededBy(r), c.is.neededBy(r)
	if !had || !has {
		// A new service without tasks is not urgent: its published port refuses connections whether or not
		// the routing mesh knows about it.
		return had || has && (c.is.wakes || c.is.backends.Len() > 0 || c.is.to.near(r))
	}
	if !c.sameHead() || c.was.to.near(r) != c.is.to.near(r) {
		return true
	}
	// A new backend is not urgent if the service already has many backends.
	enough, near := c.was.backends.Len() >= knownToAll, c.is.to.near(r)
	for i := range c.backends {
		b := &c.backends[i]
		if b.was == nil && enough {
			continue
		}
		if near || b.was != nil && r.knows(b.was) || b.is != nil && r.knows(b.is) {
			return true
		}
	}
	return false
}

func (c *endpointChange) size() (n uint64) {
	n = uint64(len(c.gone))
	if c.is != nil {
		n += uint64(len(c.is.head))
	}
	for i := range c.backends {
		n += c.backends[i].size()
	}
	return n
}

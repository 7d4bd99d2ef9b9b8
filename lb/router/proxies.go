package router

import (
	"bufio"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"
)

// proxies is the list of trusted proxies in front of this reverse proxy, such as a load balancer. Only
// trusted proxies may report the original client's IP address.
type proxies struct {
	list atomic.Pointer[[]netip.Prefix]
}

func (p *proxies) set(list []netip.Prefix) { p.list.Store(&list) }

func (p *proxies) trust(a netip.Addr) bool {
	list := p.list.Load()
	return list != nil && slices.ContainsFunc(*list, func(s netip.Prefix) bool { return s.Contains(a) })
}

// client returns the original client of a request that was received from the peer c. The client is the last
// hop in the forwarding chain that is not a trusted proxy. The headers can list earlier hops too, but those
// entries could be forged.
func (p *proxies) client(r *http.Request, c *client) *client {
	if !p.trust(c.addr) {
		return c
	}
	way, protos := forwardingChain(r.Header)
	from, proxies := c.addr, 1
	for _, text := range slices.Backward(way) {
		a, ok := parseNode(text)
		if !ok {
			break // The hop that wrote this entry hides the address that the request came from.
		}
		if from = a; !p.trust(a) {
			break
		}
		proxies++
	}
	secure, port := c.secure, c.port[0]
	// Each proxy may have appended the protocol of the request that it received. The first proxy's entry is
	// the protocol that the client used.
	known := protos[max(0, len(protos)-proxies):]
	if i := slices.IndexFunc(known, func(s string) bool { return s != "" }); i > 0 {
		known = known[i:]
	}
	switch strings.ToLower(first(known)) {
	case "https", "wss":
		secure = true
	case "http", "ws":
		secure = false
	}
	// The front proxy's port is unknown, so assume the protocol's default port, which is almost always right.
	if secure != c.secure {
		port = map[bool]string{true: "443", false: "80"}[secure]
	}
	return newClient(netip.AddrPortFrom(from, 0).String(), secure, port)
}

// forwardingChain returns the hops that a request passed through and the protocol of the request that each proxy
// received, taken from the forwarding headers. The nearest hop is last.
func forwardingChain(h http.Header) (way, protos []string) {
	list := func(values []string) []string {
		all := strings.Split(strings.Join(values, ","), ",")
		for i := range all {
			all[i] = strings.TrimSpace(all[i])
		}
		return all
	}
	protos = list(h["X-Forwarded-Proto"])
	if all := h["X-Forwarded-For"]; len(all) > 0 {
		return list(all), protos
	}
	var told []string
	for _, element := range list(h["Forwarded"]) {
		of, proto := "", ""
		for pair := range strings.SplitSeq(element, ";") {
			name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
			switch value = strings.Trim(value, `"`); strings.ToLower(name) {
			case "for":
				of = value
			case "proto":
				proto = value
			}
		}
		if element != "" {
			way, told = append(way, of), append(told, proto)
		}
	}
	if strings.Join(told, "") != "" {
		protos = told
	}
	return way, protos
}

// parseNode parses an IP address from a forwarding header, with or without a port.
func parseNode(s string) (netip.Addr, bool) {
	s = strings.TrimSpace(s)
	if at, err := netip.ParseAddrPort(s); err == nil {
		return at.Addr().Unmap().WithZone(""), true
	}
	a, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return a.Unmap().WithZone(""), err == nil
}

// preface reads the PROXY protocol header that a trusted proxy may send at the start of a connection.
type preface struct {
	once sync.Once
	in   *bufio.Reader // buffers the bytes that were read past the PROXY header
	from net.Addr      // the client address from the PROXY header; nil if the header has no address
	// secure is true if the client connected with TLS and the front proxy terminated TLS.
	secure bool
	err    error
}

func (p *preface) read(c *net.TCPConn) {
	p.once.Do(func() {
		p.in = bufio.NewReader(c)
		_ = c.SetReadDeadline(time.Now().Add(headerTime)) // If setting the deadline fails, the read below fails too.
		head, err := proxyproto.Read(p.in)
		_ = c.SetReadDeadline(time.Time{})
		switch {
		case err == proxyproto.ErrNoProxyProtocol:
		case err != nil:
			p.err = err
		case !head.Command.IsLocal(): // A LOCAL command means that the front proxy connects on its own behalf, not for a client.
			if from, _, ok := head.TCPAddrs(); ok {
				p.from = from
			}
			if more, err := head.TLVs(); err == nil {
				ssl, found := tlvparse.FindSSL(more)
				p.secure = found && ssl.ClientSSL()
			}
		}
	})
}

// behindProxy reports whether a connection may start with a PROXY protocol header.
func behindProxy(c net.Conn) bool {
	one := connBelow(c)
	return one != nil && one.preface != nil
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	switch {
	case len(c.read) > 0:
		return replayBuffered(&c.read, b), nil
	case c.preface == nil:
		return c.quickConn.Read(b)
	}
	c.preface.read(c.TCPConn)
	switch {
	case c.preface.err != nil:
		return 0, c.preface.err
	case c.preface.in.Buffered() > 0:
		return c.preface.in.Read(b)
	}
	return c.TCPConn.Read(b)
}

// RemoteAddr implements net.Conn. It returns the original client's address and may block until the PROXY
// protocol header has been read.
func (c *conn) RemoteAddr() net.Addr {
	if c.preface != nil {
		if c.preface.read(c.TCPConn); c.preface.from != nil {
			return c.preface.from
		}
	}
	return c.TCPConn.RemoteAddr()
}

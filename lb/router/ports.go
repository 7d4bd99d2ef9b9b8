package router

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// retryPorts is the interval between attempts to listen on a port that another process is using.
const retryPorts = time.Second

// portNames identify the listeners when an old proxy process hands them to a new process, so the names must
// not change.
var portNames = [2]string{"plain", "secure"}

// ports manages the proxy process's two listening ports, for HTTP and HTTPS.
type ports struct {
	serve func(l net.Listener, secure bool)

	mu       sync.Mutex
	want     [2]port
	open     [2]*net.TCPListener
	problems [2]string
	closed   bool
}

// numbers returns the port numbers that the proxy is listening on.
func (p *ports) numbers() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := []int{}
	for _, l := range p.open {
		if l != nil {
			out = append(out, l.Addr().(*net.TCPAddr).Port)
		}
	}
	return out
}

// set changes the addresses that the proxy listens on.
func (p *ports) set(want [2]port) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.want = want
	p.match()
}

// adopt takes over the listeners of the previous proxy process. A later call to set closes the listeners that
// are no longer needed.
func (p *ports) adopt(from map[string]net.Listener) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, name := range portNames {
		if l, ok := from[name].(*net.TCPListener); ok {
			p.open[i] = l
			go p.serve(l, i == 1)
		}
	}
}

// retry periodically tries to open the ports that could not be opened, until done is closed.
func (p *ports) retry(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-poll.Next(retryPorts):
			p.mu.Lock()
			p.match()
			p.mu.Unlock()
		}
	}
}

// match opens and closes listeners so that they match the desired ports.
func (p *ports) match() {
	for i, want := range p.want {
		if l := p.open[i]; l != nil && (want.Taken != "" || !serves(l.Addr(), want.Addr) || p.closed) {
			_ = l.Close()
			p.open[i] = nil
		}
		p.problems[i] = ""
		switch {
		case p.closed || want.Addr == "" || p.open[i] != nil:
		case want.Taken != "":
			p.problems[i] = want.Taken
		default:
			l, err := listenOn(want.Addr)
			if err != nil {
				p.problems[i] = refused(want.Addr, err)
				continue
			}
			p.open[i] = l
			go p.serve(l, i == 1)
		}
	}
}

// listenOn opens a TCP listener. Accepted connections inherit the listener's TCP keep-alive settings. The
// values are the same that package net would otherwise set with four system calls per connection.
func listenOn(addr string) (*net.TCPListener, error) {
	c := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) {
			err = errors.Join(
				unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 15),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 9),
			)
		})
		return errors.Join(controlErr, err)
	}}
	c.SetMultipathTCP(false) // Go enables it by default, which makes every accepted connection more expensive.
	l, err := c.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return l.(*net.TCPListener), nil
}

// serves reports whether a listener's address matches want, which is an address in the format of net.Listen.
func serves(have net.Addr, want string) bool {
	host, port, err := net.SplitHostPort(want)
	at, ok := have.(*net.TCPAddr)
	if err != nil || !ok || port != "0" && port != strconv.Itoa(at.Port) {
		return false
	}
	return host == "" && at.IP.IsUnspecified() || at.IP.Equal(net.ParseIP(host))
}

// refused returns a message that explains why the proxy cannot listen on a port.
func refused(addr string, err error) string {
	_, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.ParseUint(port, 10, 16)
	if errors.Is(err, unix.EADDRINUSE) {
		if owner, ok, _ := netkit.PortOwner("tcp", uint16(n)); ok {
			return fmt.Sprintf("tcp port %s, which the reverse proxy needs, is in use by %s: "+
				"stop that process, or have it listen on another port", port, owner)
		}
	}
	return fmt.Sprintf("cannot listen on tcp port %s, which the reverse proxy needs: %v", port, err)
}

// listeners returns the open listeners, keyed by their names in portNames.
func (p *ports) listeners() map[string]*net.TCPListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]*net.TCPListener{}
	for i, l := range p.open {
		if l != nil {
			out[portNames[i]] = l
		}
	}
	return out
}

// refusals returns one message for each port that the proxy cannot listen on, with the reason.
func (p *ports) refusals() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.problems[:]), func(s string) bool { return s == "" })
}

func (p *ports) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.match()
}

package proxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/lb"
)

// dialTimeout limits one attempt to connect to a task, after which another task is tried. The last remaining
// task gets the longer lastDialTimeout, because there is no alternative.
const (
	dialTimeout     = 3 * time.Second
	lastDialTimeout = 30 * time.Second
)

// backends holds the tasks that serve a published port.
type backends struct {
	mu  sync.Mutex
	now *round
}

// round is one version of a port's backend list, together with the dials in progress that use it.
type round struct {
	lb.Port
	from    netip.Addr // the source IP address that tasks see; if it is invalid, the kernel chooses the address
	ctx     context.Context
	end     context.CancelFunc
	dialing sync.WaitGroup
}

var errNoBackend = errors.New("no task is available to accept the connection")

// set replaces the backends. When it returns, no dial to an old backend is still in progress.
func (b *backends) set(p lb.Port, from netip.Addr) {
	b.mu.Lock()
	old := b.now
	if old != nil && old.from == from && old.Target == p.Target && old.ProxyProtocol == p.ProxyProtocol && slices.Equal(old.Backends, p.Backends) &&
		maps.Equal(old.FormerTargets, p.FormerTargets) && old.Held == p.Held && reflect.DeepEqual(old.Sleeper, p.Sleeper) {
		b.mu.Unlock()
		return
	}
	b.now = &round{Port: p, from: from}
	b.now.ctx, b.now.end = context.WithCancel(context.Background())
	b.mu.Unlock()
	if old != nil {
		old.end()
		old.dialing.Wait()
	}
}

// dial connects to a randomly chosen backend, and tries the other backends if that fails. If the backends are
// replaced in the meantime, it starts over with the new backends. The ready function finishes setting up a
// connection before the connection counts as successful. dial returns errAsleep if the client should wait
// for a task.
func (b *backends) dial(network string, client netip.Addr, ready func(*round, net.Conn) error) (c net.Conn, to netip.Addr, err error) {
	var (
		tried  []netip.Addr
		failed []error
	)
	for {
		b.mu.Lock()
		r := b.now
		r.dialing.Add(1)
		b.mu.Unlock()
		left := slices.DeleteFunc(slices.Clone(r.Backends), func(a netip.Addr) bool { return slices.Contains(tried, a) })
		if len(left) == 0 {
			r.dialing.Done()
			if r.sleeps(client) {
				return nil, netip.Addr{}, errAsleep
			}
			return nil, netip.Addr{}, errors.Join(append(failed, errNoBackend)...)
		}
		to = left[rand.IntN(len(left))]
		timeout := dialTimeout
		if len(left) == 1 {
			timeout = lastDialTimeout
		}
		c, err = r.dial(network, to, timeout, ready)
		replaced := r.ctx.Err() != nil
		r.dialing.Done()
		switch {
		case err == nil:
			return c, to, nil
		case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
			return nil, netip.Addr{}, err // This process has run out of file descriptors, so trying another task would not help.
		case !replaced:
			tried, failed = append(tried, to), append(failed, err)
		}
	}
}

func (r *round) dial(network string, to netip.Addr, timeout time.Duration, ready func(*round, net.Conn) error) (net.Conn, error) {
	d := net.Dialer{Timeout: timeout, KeepAlive: -1, Control: bindLate}
	if r.from.IsValid() && r.from.Is4() == to.Is4() {
		d.LocalAddr = net.Addr(net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.from, 0)))
		if network == "udp" {
			d.LocalAddr = net.UDPAddrFromAddrPort(netip.AddrPortFrom(r.from, 0))
		}
	}
	c, err := d.DialContext(r.ctx, network, netip.AddrPortFrom(to, r.TargetOf(to)).String())
	if err != nil {
		return nil, err
	}
	if ready != nil {
		if err := ready(r, c); err != nil {
			return nil, errors.Join(fmt.Errorf("send the client's address to task %s: %w", to, err), c.Close())
		}
	}
	return c, nil
}

// bindLate makes the kernel choose the local port at connect time instead of at bind time, so that one local
// port can be used for many destinations. A port chosen at bind time must be entirely unused, which would
// allow only about 28,000 connections.
func bindLate(network, address string, c syscall.RawConn) error {
	err := control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) })
	if err != nil || strings.HasPrefix(network, "udp") {
		return err
	}
	return enableKeepAlive(network, address, c)
}

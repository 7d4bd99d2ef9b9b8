package command

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/shoal-cluster/shoal/cli/multiplex"
)

// sshPool has the SSH connections of a command, one for each host. So the user authenticates only once, and rate limits on
// port 22 are not reached.
type sshPool struct {
	mu    sync.Mutex
	hosts map[string]*sshHost
	// failures has the errors of the hosts that could not be reached. They expire together, because an attempt on one host
	// can take much longer than sshRetryDelay.
	failures map[string]error
	failedAt time.Time
}

// sshRetryDelay is the pause before unreachable hosts are tried again. Docker's client repeats a failed request at once,
// and ssh would wait, ask for a password and print its error each time.
const sshRetryDelay = time.Second

func (p *sshPool) recentFailure(address string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.failedAt) > sshRetryDelay {
		clear(p.failures)
	}
	return p.failures[address]
}

func (p *sshPool) recordFailure(address string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures[address], p.failedAt = err, time.Now()
}

type sshHost struct {
	dialing *semaphore.Weighted // dialing guards session. Unlike with a mutex, the wait can be canceled.
	session *multiplex.Session
}

func (p *sshPool) host(address string) *sshHost {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hosts[address] == nil {
		p.hosts[address] = &sshHost{dialing: semaphore.NewWeighted(1)}
	}
	return p.hosts[address]
}

// close ends the ssh processes. A process that is still connecting ends when this program closes its input.
func (p *sshPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.hosts {
		if h.dialing.TryAcquire(1) {
			h.disconnect()
			h.dialing.Release(1)
		}
	}
}

func (h *sshHost) disconnect() {
	if h.session != nil {
		_ = h.session.Close() // Failures were reported to the requests that they affected.
		h.session = nil
	}
}

// dialSSH returns a connection to the daemon at an ssh:// address. A host that cannot share the connection still
// gets the request, so that the user learns from the response that its daemon is too old.
func (c *CLI) dialSSH(ctx context.Context, address string) (net.Conn, error) {
	var ended *multiplex.Session
	for {
		session, unshared, err := c.sshSession(ctx, address, ended)
		if session == nil {
			return unshared, err
		}
		// This takes a round trip, so no lock is held.
		conn, err := session.Dial(ctx)
		if err == nil || ctx.Err() != nil || errors.As(err, new(multiplex.DialError)) || ended != nil {
			return conn, err
		}
		ended = session // ssh has exited, for example after Ctrl-C or a reboot of the host.
	}
}

// sshSession returns the session with a host, or a connection if the host cannot share it. It starts ssh if there is no
// session, or only the one that has ended.
func (c *CLI) sshSession(ctx context.Context, address string, ended *multiplex.Session) (*multiplex.Session, net.Conn, error) {
	h := c.ssh.host(address)
	if err := h.dialing.Acquire(ctx, 1); err != nil {
		return nil, nil, err
	}
	defer h.dialing.Release(1)
	if h.session != nil && h.session != ended {
		return h.session, nil, nil
	}
	wasDisconnected := ended != nil && h.session == nil
	h.disconnect()
	if err := c.ssh.recentFailure(address); err != nil {
		return nil, nil, err
	}
	if wasDisconnected { // The command is ending, and must not leave a new process behind.
		return nil, nil, net.ErrClosed
	}
	conn, err := c.startSSH(address)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	h.session, err = multiplex.Offer(conn)
	switch {
	case !stop():
		return nil, nil, ctx.Err()
	case errors.Is(err, multiplex.ErrUnsupported):
		return nil, conn, nil
	case err != nil:
		c.ssh.recordFailure(address, err)
		return nil, nil, errors.Join(err, conn.Close())
	}
	return h.session, nil, nil
}

package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/login"
)

const (
	// headStart is how long a manager may take to answer before the next one is tried, too. It is long enough that a slow
	// network alone does not lead to another manager.
	headStart = 2 * time.Second
	// sshHeadStart is longer, because ssh may be asking for a passphrase.
	sshHeadStart = time.Minute
	// connectTimeout limits the connection and the TLS handshake with one manager.
	connectTimeout = 30 * time.Second
)

// failover connects to the first manager of a login that answers. Any manager passes requests on to the leader.
type failover struct {
	own       string // own is the login's address.
	dial      func(ctx context.Context, host string) (net.Conn, error)
	headStart time.Duration
	// onSwitch is called when the manager that answers is not the current one.
	onSwitch func(host string)

	mu      sync.Mutex
	hosts   []string // hosts has the order in which the managers are tried.
	current string   // current is the manager that has answered last.
}

type dialed struct {
	host string
	conn net.Conn
	err  error
}

// connect returns a connection. If no manager answers, it returns the error of the login's own address.
func (f *failover) connect(ctx context.Context) (net.Conn, error) {
	f.mu.Lock()
	hosts := f.hosts
	f.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan dialed)
	running := 0
	defer func() {
		cancel()
		for ; running > 0; running-- {
			if late := <-results; late.err == nil {
				_ = late.conn.Close() // Nothing was sent.
			}
		}
	}()
	var ownErr error
	for len(hosts) > 0 || running > 0 {
		var next <-chan time.Time
		if len(hosts) > 0 {
			go func(host string) {
				conn, err := f.dial(ctx, host)
				results <- dialed{host, conn, err}
			}(hosts[0])
			hosts, running, next = hosts[1:], running+1, time.After(f.headStart)
		}
		select {
		case <-next:
		case result := <-results:
			running--
			if result.err == nil {
				f.prefer(result.host)
				return result.conn, nil
			}
			if result.host == f.own {
				ownErr = result.err
			}
		}
	}
	return nil, ownErr
}

// prefer makes later connections begin with a manager that has answered.
func (f *failover) prefer(host string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts = append([]string{host}, slices.DeleteFunc(slices.Clone(f.hosts), func(other string) bool { return other == host })...)
	if host != f.current {
		f.current = host
		f.onSwitch(host)
	}
}

// StayAtHost is for a command about the daemon at the login's address, which must not go to another manager. It must be
// called before any request.
func (c *CLI) StayAtHost() { c.staysAtHost = true }

// PreferHost is for a command that describes the daemon at the login's address, and another manager only if that daemon does
// not answer. It must be called before any request.
func (c *CLI) PreferHost() { c.prefersHost = true }

// ExamineHost is PreferHost for a command that checks the daemon at the login's address. If another manager has to answer, the
// command prints that manager's results, but fails.
func (c *CLI) ExamineHost() { c.prefersHost, c.examinesHost = true, true }

// ReportExaminedHost returns the result of a command, given its own error. It has an effect only after ExamineHost.
func (c *CLI) ReportExaminedHost(err error) error {
	hasNoFindings := err != nil && !errors.As(err, new(ExitError))
	if !c.examinesHost || hasNoFindings || c.Login() == nil {
		return err
	}
	l := c.Login()
	if other := c.switchedTo.Load(); other != nil && *other != l.Host {
		return fmt.Errorf(`cannot reach the shoal daemon at %s, so %s was checked instead; if the first server is gone, `+
			`run "shoal login --name %s %[2]s"`, l.Host, *other, l.Name)
	}
	// A server that has joined again counts as retired, because it has a new node ID, but it can be the first to try.
	if first := l.Hosts()[0]; l.Managers().IsRetired(l.Host) && first != l.Host {
		c.Warnf(`%s was checked, which is no longer a manager; to check a manager, run "shoal login --name %s %s" first`, l.Host, l.Name, first)
	}
	return err
}

// WarnOfFormerHost explains the failure of a command that had to use a server which other commands no longer use.
func (c *CLI) WarnOfFormerHost() {
	if !c.staysAtHost || c.Client == nil || c.Login() == nil {
		return
	}
	l := c.Login()
	if last := l.Managers().Last; last != "" {
		c.Warnf(`this command acts only on %s; if that server is gone, run "shoal login --name %s %s"`, l.Host, l.Name, last)
	}
}

// newFailover returns nil unless the command may use several managers.
func (c *CLI) newFailover(wait time.Duration, dial func(context.Context, string) (net.Conn, error)) *failover {
	l, err := c.login()
	if err != nil || l == nil || c.staysAtHost {
		return nil
	}
	f := &failover{own: l.Host, hosts: l.Hosts(), current: cmp.Or(l.Managers().Last, l.Host), dial: dial, headStart: wait}
	if len(f.hosts) == 1 {
		return nil
	}
	if c.prefersHost {
		f.current = l.Host
		f.prefer(l.Host)
	}
	if c.examinesHost {
		f.headStart = max(wait, connectTimeout) // A server that is only slow must not fail the check.
	}
	previous := f.current
	c.usesOtherManager.Store(previous != l.Host)
	f.onSwitch = func(host string) {
		c.Warnf("the manager at %s is not available: using %s", previous, host)
		previous = host
		c.switchedTo.Store(&host)
		c.usesOtherManager.Store(host != l.Host)
		c.ExpectNewManagers()
		_ = l.RememberHost(host) // The home directory of a CI job may be read-only.
	}
	return f
}

// pinnedClient returns the HTTP client for a tcp:// address. Each manager must prove the pin before it gets the token.
func (c *CLI) pinnedClient(pin, host string) *http.Client {
	client := login.PinnedClient(pin, login.HostOf(host))
	managers := c.newFailover(headStart, func(ctx context.Context, host string) (net.Conn, error) {
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}, Config: login.PinnedTLS(pin, login.HostOf(host))}
		return dialer.DialContext(ctx, "tcp", strings.TrimPrefix(host, "tcp://"))
	})
	if transport, ok := client.Transport.(*http.Transport); ok && managers != nil {
		transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if "tcp://"+addr != host { // This is a proxy with an https:// URL.
				return new(tls.Dialer).DialContext(ctx, network, addr)
			}
			return managers.connect(ctx)
		}
	}
	return client
}

package command

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cli/login"
	"shoal/cluster/lib/bounded"
)

const (
	// headStart is how long a manager may take to answer before the next one is tried, too. It is long enough that a slow
	// network alone does not lead to another manager.
	headStart = 2 * time.Second
	// sshHeadStart is longer, because ssh may be asking for a passphrase.
	sshHeadStart = time.Minute
	// connectTimeout limits the connection and the TLS handshake with one manager.
	connectTimeout = 30 * time.Second
	// learnTimeout limits how long the request for the list of managers delays a command that has finished.
	learnTimeout = 2 * time.Second
)

// failover connects to the first manager of a login that answers. Any manager passes requests on to the leader.
type failover struct {
	own       string // own is the login's address.
	dial      func(ctx context.Context, host string) (net.Conn, error)
	headStart time.Duration
	onSwitch  func(host string)

	mu    sync.Mutex
	hosts []string // hosts begins with the manager that has answered last.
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
	if f.hosts[0] == host {
		return
	}
	f.hosts = append([]string{host}, slices.DeleteFunc(slices.Clone(f.hosts), func(other string) bool { return other == host })...)
	if host != f.own {
		f.onSwitch(host)
	}
}

// StayAtHost is for a command about the daemon at the login's address, which must not go to another manager. It must be
// called before any request.
func (c *CLI) StayAtHost() { c.staysAtHost = true }

// newFailover returns nil unless the command may use several managers.
func (c *CLI) newFailover(wait time.Duration, dial func(context.Context, string) (net.Conn, error)) *failover {
	l, err := c.login()
	if err != nil || l == nil || c.staysAtHost {
		return nil
	}
	others := l.OtherHosts()
	if len(others) == 0 {
		return nil
	}
	onSwitch := func(host string) {
		c.usesOtherManager.Store(true)
		c.Warnf("the manager at %s does not answer: using %s", l.Host, host)
	}
	return &failover{own: l.Host, hosts: append([]string{l.Host}, others...), dial: dial, headStart: wait, onSwitch: onSwitch}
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

// dialManagersBySSH returns the dial function for an ssh:// address.
func (c *CLI) dialManagersBySSH(own string) func(context.Context, string, string) (net.Conn, error) {
	managers := c.newFailover(sshHeadStart, func(ctx context.Context, host string) (net.Conn, error) {
		conn, err := c.dialSSH(host)(ctx, "", "")
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		err = ping(conn)
		if err == nil && host != own {
			err = c.checkCluster(conn, host)
		}
		if !stop() {
			return nil, ctx.Err()
		}
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	})
	if managers == nil {
		return c.dialSSH(own)
	}
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return managers.connect(ctx) }
}

// ping checks that a daemon answers on a connection, because ssh starts without an error even if its host is down.
func ping(conn net.Conn) error {
	request, err := http.NewRequest(http.MethodHead, "http://shoal/_ping", nil)
	if err != nil {
		return err
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, bounded.MaxLine)), request)
	if err != nil {
		return fmt.Errorf("the daemon does not answer: %w", err)
	}
	return response.Body.Close()
}

// checkCluster returns an error unless a manager of the login's cluster answers on a connection. A learned IP address may
// have been given to another machine since, and a private IP address may exist in the client's own network, too.
func (c *CLI) checkCluster(conn net.Conn, host string) error {
	l, err := c.login()
	if err != nil {
		return err
	}
	id, err := clusterIDAt(conn)
	if err != nil {
		return err
	}
	if id == "" {
		c.Warnf("skipped %s: it is locked, not ready, or no longer a manager", host)
		return errors.New("the daemon is not an available manager")
	}
	if id != l.Managers().ClusterID {
		c.Warnf("skipped %s: it is not a manager of the cluster at %s", host, l.Host)
		return errors.New("the daemon is not a manager of the login's cluster")
	}
	return nil
}

// clusterIDAt returns the ID of the cluster that a daemon manages, or "". The request needs no leader.
func clusterIDAt(conn net.Conn) (string, error) {
	request, err := http.NewRequest(http.MethodGet, "http://shoal/info", nil)
	if err != nil {
		return "", err
	}
	if err := request.Write(conn); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, bounded.MaxFile)), request)
	if err != nil {
		return "", fmt.Errorf("the daemon does not answer: %w", err)
	}
	var info struct {
		Swarm struct{ Cluster struct{ ID string } }
	}
	err = json.NewDecoder(response.Body).Decode(&info)
	return info.Swarm.Cluster.ID, errors.Join(err, response.Body.Close()) // Close reads the rest, so the connection can be used again.
}

// RefreshManagers calls LearnManagers if the command has used a login whose list may be outdated.
func (c *CLI) RefreshManagers(ctx context.Context) {
	if c.Client == nil {
		return
	}
	if l, err := c.login(); err == nil && l != nil && (l.NeedsManagers() || c.usesOtherManager.Load()) {
		c.LearnManagers(ctx, l)
	}
}

// LearnManagers stores the IP addresses of the cluster's managers with a login. After a failure, the login keeps what it has.
func (c *CLI) LearnManagers(ctx context.Context, l *login.Login) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	addrs, err := c.Cluster().ManagerAddresses(ctx)
	// A role that may not list nodes gets an empty list, so that not every command asks.
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return
	}
	clusterID := ""
	if len(addrs) > 1 && strings.HasPrefix(l.Host, "ssh://") {
		cluster, err := c.Client.SwarmInspect(ctx)
		if err != nil {
			return
		}
		clusterID = cluster.ID
	}
	_ = l.StoreManagers(clusterID, addrs) // The home directory of a CI job may be read-only.
}

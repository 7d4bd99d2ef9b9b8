package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// An idle daemon is a daemon on this machine that is in no cluster, such as the daemon that a package starts on a laptop.

// localPingTimeout limits the wait for a daemon that is starting.
const localPingTimeout = 10 * time.Second

// isIdleSince reports whether the daemon on a socket is in no cluster, and has not joined one after a time.
func isIdleSince(socket string, since time.Time) (bool, error) {
	conn, err := net.DialTimeout("unix", socket, localPingTimeout)
	if err != nil {
		return false, err
	}
	deadlineErr := conn.SetDeadline(time.Now().Add(localPingTimeout))
	header, err := ping(conn)
	if err := errors.Join(deadlineErr, err, conn.Close()); err != nil {
		return false, err
	}
	joinedAt, err := time.Parse(time.RFC3339Nano, header.Get(api.JoinedAtHeader))
	hasJoined := err == nil && joinedAt.After(since)
	return header.Get("Swarm") == string(swarm.LocalNodeStateInactive) && !hasJoined, nil
}

// SaveLogin stores a login as the most recent one, and reports whether commands use it if no daemon is named.
func SaveLogin(l *login.Login) (isCurrent bool, _ error) {
	isIdle, err := isIdleSince(DefaultSocket, time.Now())
	isCurrent = err == nil && isIdle || !HasLocalDaemon()
	return isCurrent, errors.Join(l.Store(), l.RememberHost(l.Host), l.SetMachineIdle(isCurrent), l.Remember())
}

// loginBeforeDaemon returns the most recent login if the daemon on a socket has been idle since that login, and otherwise
// nil. A daemon that does not answer may be in a cluster, so it keeps its precedence.
func loginBeforeDaemon(socket string) *login.Login {
	last, err := login.Last()
	if err != nil || last == nil {
		return nil
	}
	since, ok := last.MachineIdleAt()
	if !ok {
		return nil
	}
	isIdle, err := isIdleSince(socket, since)
	if err != nil {
		return nil
	}
	if !isIdle {
		_ = last.SetMachineIdle(false) // After a failure, the next command asks the daemon again.
		return nil
	}
	return last
}

// PreferIdleDaemon makes the command use an idle daemon instead of the most recent login. If suits is not nil, the login is
// still used if suits returns true for its cluster. PreferIdleDaemon must be called before any request.
func (c *CLI) PreferIdleDaemon(ctx context.Context, suits func(context.Context, *CLI) bool) {
	c.takesLogin = func(l *login.Login) bool {
		if suits == nil {
			return false
		}
		cluster := c.Of(ctx, l.Name)
		cluster.ssh = c.ssh
		return suits(ctx, cluster)
	}
}

// AnnounceBypass names the login if the command uses it instead of an idle daemon.
func (c *CLI) AnnounceBypass() {
	if l := c.Login(); l != nil && c.bypassesDaemon {
		c.announceLogin(l)
	}
}

// announceLogin says that the command does not use the daemon of this machine. It prints at most once.
func (c *CLI) announceLogin(l *login.Login) {
	c.announced.Do(func() {
		fmt.Fprintf(c.Err, "Using the login %s (%s). For this machine, use \"shoal --host %s\".\n", l.Name, l.Host, DefaultHost)
	})
}

// beforeChange is a transport that calls a function before each request that may change something.
type beforeChange struct {
	next http.RoundTripper
	call func()
}

// RoundTrip implements http.RoundTripper.
func (t beforeChange) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		t.call()
	}
	return t.next.RoundTrip(r)
}

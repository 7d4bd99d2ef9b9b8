package router

import (
	"context"
	"net"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

const (
	// daemonCheck is how often the router process checks which daemon is running.
	daemonCheck = 10 * time.Second
	// daemonChecks is how many checks in a row must find a daemon without HTTP routes. A daemon that supports
	// routes opens its socket for the router shortly after it starts.
	daemonChecks = 6
)

// abandoned detects that this node was downgraded to a shoal release without the built-in reverse proxy. It
// returns true when, for a while, the daemon's API has responded but the daemon's socket for the reverse
// proxy process has not. That process would otherwise serve outdated routes forever. If no daemon is running
// at all, the process must keep running.
func abandoned(ctx context.Context, dir directory, api string, every time.Duration) bool {
	for found := 0; found < daemonChecks; {
		select {
		case <-ctx.Done():
			return false
		case <-poll.Next(every):
		}
		if accepts(ctx, api) && !dir.daemon(ctx) {
			found++
		} else {
			found = 0
		}
	}
	return true
}

func accepts(ctx context.Context, socket string) bool {
	c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return false
	}
	return c.Close() == nil
}

// daemon reports whether a daemon that supports HTTP routes may be running.
func (d directory) daemon(ctx context.Context) bool {
	c, err := d.dial(ctx, daemonSocket)
	if err != nil {
		return !isNotListening(err)
	}
	_ = c.Close()
	return true
}

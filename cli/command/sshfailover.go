package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// These errors say why a daemon that answers cannot serve a login.
var (
	errNotManager   = errors.New("is locked, not ready, or no longer a manager")
	errOtherCluster = errors.New("belongs to another cluster")
)

// dialManagersBySSH returns the dial function for an ssh:// address.
func (c *CLI) dialManagersBySSH(own string) func(context.Context, string, string) (net.Conn, error) {
	l, err := c.login()
	managers := c.newFailover(sshHeadStart, func(ctx context.Context, host string) (net.Conn, error) { return c.dialManager(ctx, l, host) })
	var staysAtOwn atomic.Bool
	staysAtOwn.Store(err != nil || managers == nil)
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		if staysAtOwn.Load() {
			return c.dialSSH(ctx, own)
		}
		conn, err := managers.connect(ctx)
		switch {
		case errors.Is(err, errNotManager):
			// No other manager answers either. The daemon's own errors say what to do, such as to unlock it.
		case errors.Is(err, errOtherCluster) && l.Managers().Last != "":
			// The cluster has continued without this server, which may have another purpose by now.
			return nil, fmt.Errorf(`%w, and no manager of the login's cluster answers; to use the other cluster, run "shoal login --name %s"`, err, l.Name)
		case errors.Is(err, errOtherCluster):
			// The user has rebuilt the cluster on the same server.
			staysAtOwn.Store(true)
			c.ExpectNewManagers()
		default:
			return conn, err
		}
		return c.dialSSH(ctx, own)
	}
}

// dialManager returns a connection if a manager of the login's cluster answers on it. A server may have left the cluster, its IP
// address may have been given to another machine, and a private IP address may exist in the client's own network, too.
func (c *CLI) dialManager(ctx context.Context, l *login.Login, host string) (net.Conn, error) {
	conn, err := c.dialSSH(ctx, host)
	if err != nil || host == l.Host && c.prefersHost {
		return conn, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	id, err := clusterIDAt(conn)
	if !stop() {
		return nil, ctx.Err()
	}
	switch {
	case err != nil:
		return nil, errors.Join(err, conn.Close())
	case id == "":
		err = errNotManager
	case id != l.Managers().ClusterID:
		err = errOtherCluster
	default:
		return conn, nil
	}
	err = fmt.Errorf("the daemon at %s %w", host, err)
	if _, isKnown := c.skipped.LoadOrStore(host, true); !isKnown {
		c.Warnf("%v", err)
	}
	return nil, errors.Join(err, conn.Close())
}

// ping returns the headers with which the daemon answers /_ping. The connection can be used again afterwards.
func ping(conn net.Conn) (http.Header, error) {
	request, err := http.NewRequest(http.MethodHead, "http://shoal/_ping", nil)
	if err != nil {
		return nil, err
	}
	if err := request.Write(conn); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, bounded.MaxFile)), request)
	if err != nil {
		return nil, fmt.Errorf("the daemon does not answer: %w", err)
	}
	return response.Header, response.Body.Close()
}

// clusterIDAt returns the ID of the cluster that a daemon manages, or "". The request needs no leader.
func clusterIDAt(conn net.Conn) (string, error) {
	header, err := ping(conn)
	return header.Get(api.ManagerOfHeader), err
}

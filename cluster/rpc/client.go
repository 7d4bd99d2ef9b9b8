package rpc

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// Hosts returns the current address of a node's host, if it is known.
type Hosts interface {
	Addr(nodeID string) (string, bool)
}

// ClientConfig configures a Client.
type ClientConfig struct {
	Self     swarm.Peer // this node
	Cluster  *cluster.Node
	Managers *Managers
	Hosts    Hosts
	Resolve  cluster.Resolver // Resolve returns the address at which another manager listens.
	Reach    Reachability     // Reach is nil if the reachability of other nodes is unknown.
	Links    cluster.Links    // If Links is nil, all nodes are assumed to be in one LAN.
}

// Client sends requests to other nodes.
type Client struct {
	cfg   ClientConfig
	asked atomic.Value // asked is the node ID of the manager that the last call to LeaderTransport chose.
}

func NewClient(cfg ClientConfig) *Client { return &Client{cfg: cfg} }

// Leader returns the leader's node ID and address. It works only on a manager. ok is false if the leader or
// its address is unknown.
func (c *Client) Leader() (nodeID, addr string, ok bool) {
	if c.cfg.Cluster.Raft == nil {
		return "", "", false
	}
	nodeID, self := c.cfg.Cluster.Raft.Leader()
	switch {
	case nodeID == "":
		return "", "", false
	case self:
		return nodeID, c.cfg.Self.Addr, true
	}
	addr, err := c.cfg.Resolve(nodeID)
	return nodeID, addr, err == nil
}

// LeaderTransport returns a transport to the leader, and the leader's base URL. If the leader is unknown, it
// returns them for the next manager to try.
func (c *Client) LeaderTransport(context.Context) (session.Transport, string, error) {
	if id, addr, ok := c.Leader(); ok {
		c.asked.Store(id)
		return c.toManager(id, addr), "https://" + addr, nil
	}
	p, ok := c.next()
	if !ok {
		return nil, "", errors.New("no manager is known")
	}
	c.asked.Store(p.NodeID)
	return c.toManager(p.NodeID, p.Addr), "https://" + p.Addr, nil
}

// next returns the next manager to ask, with its current address.
func (c *Client) next() (swarm.Peer, bool) {
	p, announced, ok := c.nextReachable()
	if ok && !announced {
		if addr, found := c.cfg.Hosts.Addr(p.NodeID); found {
			p.Addr = addr
		}
	}
	return p, ok
}

// transport returns an HTTP/2 transport to one node. The node at addr must have the expected node ID.
func (c *Client) transport(nodeID, addr string) *cluster.Transport {
	return cluster.NewTransport(func(ctx context.Context, protocol string) (*tls.Conn, error) {
		return c.cfg.Cluster.Port.Dial(ctx, addr, protocol, ca.Peer{NodeID: nodeID})
	}).Over(func() link.Link { return c.link(nodeID) })
}

func (c *Client) link(nodeID string) link.Link {
	if c.cfg.Links == nil {
		return link.Link{}
	}
	return c.cfg.Links(nodeID)
}

// LastAsked returns the manager that the last call to LeaderTransport chose.
func (c *Client) LastAsked() swarm.Peer {
	asked, _ := c.asked.Load().(string)
	addr, _ := c.cfg.Managers.Addr(asked)
	return swarm.Peer{NodeID: asked, Addr: addr}
}

// LeaderLink describes the network path to the manager that the last call to LeaderTransport chose.
func (c *Client) LeaderLink() link.Link {
	asked, _ := c.asked.Load().(string)
	return c.link(asked)
}

func (c *Client) toManager(nodeID, addr string) *cluster.Transport {
	return cluster.NewTransport(func(ctx context.Context, protocol string) (*tls.Conn, error) {
		conn, err := c.cfg.Cluster.Port.Dial(ctx, addr, protocol, ca.Peer{NodeID: nodeID, Role: ca.RoleManager})
		if err != nil && ctx.Err() == nil { // Do not record a failure if the caller canceled the request.
			c.cfg.Managers.failed(nodeID, addr)
		}
		return conn, err
	}).Over(func() link.Link { return c.link(nodeID) })
}

// ToNode returns the target for requests to a specific node.
func (c *Client) ToNode(nodeID, addr string) Target {
	return func(ctx context.Context, r Request) error {
		t := c.transport(nodeID, addr)
		defer t.CloseIdleConnections()
		return ToHost(t, addr)(ctx, r)
	}
}

// ToLeader is a Target. It asks the managers in turn until the leader has answered.
func (c *Client) ToLeader(ctx context.Context, r Request) error {
	return c.EachManager(ctx, func(p swarm.Peer) error {
		t := c.toManager(p.NodeID, p.Addr)
		defer t.CloseIdleConnections()
		return ToHost(t, p.Addr)(ctx, r)
	})
}

// refused reports whether an error means that the leader rejected a request, as opposed to a failure to reach
// the leader.
func refused(err error) bool {
	return errdefs.IsPermissionDenied(err) || errdefs.IsInvalidArgument(err) || errdefs.IsNotFound(err) ||
		errdefs.IsConflict(err) || errdefs.IsFailedPrecondition(err)
}

// EachManager calls each manager in turn until a call succeeds. If a manager names the leader, the leader is
// tried next. If all calls fail, EachManager prefers to return the leader's rejection rather than a
// connection error for another manager.
func (c *Client) EachManager(ctx context.Context, call func(p swarm.Peer) error) error {
	err := errors.New("no manager is known")
	var answer error // the last error other than NotLeaderError
	for range 2*len(c.cfg.Managers.List()) + 1 {
		p, ok := c.next()
		if !ok {
			return cmp.Or(answer, err)
		}
		if p.NodeID == c.cfg.Self.NodeID && c.cfg.Cluster.Raft == nil {
			continue
		}
		err = call(p)
		var moved *NotLeaderError
		if errors.As(err, &moved) {
			c.cfg.Managers.Moved(moved.NodeID, moved.Addr)
			continue
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if answer == nil || refused(err) || !refused(answer) {
			answer = err
		}
	}
	return fmt.Errorf("send a request to the managers: %w", cmp.Or(answer, err))
}

// NotLeaderError names the leader to ask instead.
type NotLeaderError struct{ NodeID, Addr string }

func (e *NotLeaderError) Error() string { return "node " + e.NodeID + " is the leader, at " + e.Addr }

// AnswerError is an error response from another node.
type AnswerError struct {
	Kind error // Kind is an error from package errdefs.
	Text string
}

func (e *AnswerError) Error() string { return e.Kind.Error() + "\n" + e.Text }

func (e *AnswerError) Unwrap() error { return e.Kind }

// ToHost returns the target for requests to a host over a transport that the caller provides.
func ToHost(t http.RoundTripper, host string) Target {
	return func(ctx context.Context, r Request) error { return send(ctx, t, "https://"+host+r.Path, r) }
}

// send sends one request to another node and decodes the response.
func send(ctx context.Context, t http.RoundTripper, url string, r Request) error {
	req, err := http.NewRequestWithContext(ctx, r.Method, url, bytes.NewReader(r.Body))
	if err != nil {
		return err
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		if id, addr, ok := strings.Cut(resp.Header.Get(session.LeaderHeader), " "); ok {
			return &NotLeaderError{id, addr}
		}
		refusal := &AnswerError{errhttp.ToNative(resp.StatusCode), strings.TrimSpace(string(raw))}
		return api.WithSentReason(refusal, api.HeaderReason(resp.Header))
	}
	if err := r.Decode(raw); err != nil {
		return fmt.Errorf("cannot decode the response from %s: %w", strconv.Quote(url), err)
	}
	return nil
}

// Over returns an HTTP/2 transport that uses an existing connection. The transport allows for the connection
// being slow.
func Over(conn *tls.Conn) *cluster.Transport {
	once := make(chan *tls.Conn, 1)
	once <- conn
	return cluster.NewTransport(func(context.Context, string) (*tls.Conn, error) {
		select {
		case c := <-once:
			return c, nil
		default:
			return nil, fmt.Errorf("the connection to %s is closed", conn.RemoteAddr())
		}
	}).Over(link.Unknown)
}

// Announce sends the next request for the leader to the manager at this address, overriding all other sources
// of the leader's address.
func (c *Client) Announce(nodeID, addr string) { c.cfg.Managers.Announced(nodeID, addr) }

package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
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

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/session"
	"shoal/internal/link"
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
	Resolve  cluster.Resolver // returns where another manager listens
	Reach    Reachability     // nil: unknown
	Links    cluster.Links    // nil: all nodes are in one LAN
}

// Client sends requests to other nodes.
type Client struct {
	cfg   ClientConfig
	asked atomic.Value // the manager of the last LeaderTransport, by node ID
}

func NewClient(cfg ClientConfig) *Client { return &Client{cfg: cfg} }

// Leader returns the leader and its address, on a manager; ok is false if they are
// unknown.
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

// LeaderTransport returns a transport to the leader, or to the next manager to ask if the
// leader is unknown, and its base URL.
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

// transport returns a transport for HTTP/2 to one node, which must be the expected
// one.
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

// LeaderLink returns the path to the manager of the last LeaderTransport.
func (c *Client) LeaderLink() link.Link {
	asked, _ := c.asked.Load().(string)
	return c.link(asked)
}

func (c *Client) toManager(nodeID, addr string) *cluster.Transport {
	return cluster.NewTransport(func(ctx context.Context, protocol string) (*tls.Conn, error) {
		conn, err := c.cfg.Cluster.Port.Dial(ctx, addr, protocol, ca.Peer{NodeID: nodeID, Role: ca.RoleManager})
		if err != nil && ctx.Err() == nil { // not if the caller has given up
			c.cfg.Managers.failed(nodeID, addr)
		}
		return conn, err
	}).Over(func() link.Link { return c.link(nodeID) })
}

// Get requests something from a specific node.
func (c *Client) Get(ctx context.Context, nodeID, addr, path string, out any) error {
	return c.askNode(ctx, http.MethodGet, nodeID, addr, path, nil, out)
}

// Post sends something to a specific node.
func (c *Client) Post(ctx context.Context, nodeID, addr, path string, in, out any) error {
	return c.askNode(ctx, http.MethodPost, nodeID, addr, path, in, out)
}

func (c *Client) askNode(ctx context.Context, method, nodeID, addr, path string, in, out any) error {
	t := c.transport(nodeID, addr)
	defer t.CloseIdleConnections()
	return Ask(ctx, t, method, "https://"+addr+path, in, out)
}

// AskLeader asks the managers in turn until the leader has answered.
func (c *Client) AskLeader(ctx context.Context, path string, in, out any) error {
	return c.EachManager(ctx, func(p swarm.Peer) error {
		t := c.toManager(p.NodeID, p.Addr)
		defer t.CloseIdleConnections()
		return Ask(ctx, t, http.MethodPost, "https://"+p.Addr+path, in, out)
	})
}

// refused reports whether an error is the leader's refusal of a request, and not a
// failure to ask it.
func refused(err error) bool {
	return errdefs.IsPermissionDenied(err) || errdefs.IsInvalidArgument(err) || errdefs.IsNotFound(err) ||
		errdefs.IsConflict(err) || errdefs.IsFailedPrecondition(err)
}

// EachManager calls the managers in turn until one succeeds. If a manager names the
// leader, that comes next. If all fail, it returns a leader's refusal rather than
// another manager's connection error.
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
	return fmt.Errorf("ask the managers: %w", cmp.Or(answer, err))
}

// NotLeaderError names the leader to ask instead.
type NotLeaderError struct{ NodeID, Addr string }

func (e *NotLeaderError) Error() string { return "node " + e.NodeID + " leads, at " + e.Addr }

// AnswerError is the error that another node has answered with.
type AnswerError struct {
	Kind error // of package errdefs
	Text string
}

func (e *AnswerError) Error() string { return e.Kind.Error() + "\n" + e.Text }

func (e *AnswerError) Unwrap() error { return e.Kind }

// Ask sends one request to another node and decodes the response into out.
func Ask(ctx context.Context, t http.RoundTripper, method, url string, in, out any) error {
	var body io.Reader
	switch v := in.(type) {
	case nil:
	case []byte:
		body = strings.NewReader(string(v))
	default:
		raw, err := json.Marshal(v)
		if err != nil {
			return err
		}
		body = strings.NewReader(string(raw))
	}
	req, err := http.NewRequestWithContext(ctx, method, url, body)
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
		return &AnswerError{errhttp.ToNative(resp.StatusCode), strings.TrimSpace(string(raw))}
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return fmt.Errorf("unreadable answer of %s: %w", strconv.Quote(url), err)
	}
	return nil
}

// Over returns a transport for HTTP/2 over an existing connection, which may be slow.
func Over(conn *tls.Conn) *cluster.Transport {
	once := make(chan *tls.Conn, 1)
	once <- conn
	return cluster.NewTransport(func(context.Context, string) (*tls.Conn, error) {
		select {
		case c := <-once:
			return c, nil
		default:
			return nil, fmt.Errorf("the connection to %s is gone", conn.RemoteAddr())
		}
	}).Over(link.Unknown)
}

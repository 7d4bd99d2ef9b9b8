package rpc

import (
	"net/http"
	"sync"

	"github.com/shoal-cluster/shoal/cluster"
)

// PathAPI is where a manager serves API requests that other managers forward.
const PathAPI = "/shoal/api"

// Forwarder maintains one connection to the leader for forwarded API requests, and replaces the connection
// when the leader changes.
type Forwarder struct {
	client *Client

	mu     sync.Mutex
	nodeID string
	addr   string
	kept   *cluster.Transport
}

// NewForwarder returns a Forwarder without a connection.
func NewForwarder(c *Client) *Forwarder { return &Forwarder{client: c} }

// Leader returns a transport to the leader's API, and its base URL. ok is false if there is no leader or if
// this node is the leader.
func (f *Forwarder) Leader() (way http.RoundTripper, base string, ok bool) {
	nodeID, addr, ok := f.client.Leader()
	if !ok || nodeID == f.client.cfg.Self.NodeID {
		return nil, "", false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kept == nil || f.nodeID != nodeID || f.addr != addr {
		f.close()
		f.nodeID, f.addr = nodeID, addr
		f.kept = f.client.toManager(nodeID, addr)
	}
	return f.kept, "https://" + addr + PathAPI, true
}

// Close closes the connection when no request uses it any more.
func (f *Forwarder) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.close()
}

func (f *Forwarder) close() {
	if f.kept != nil {
		f.kept.CloseIdleConnections()
	}
}

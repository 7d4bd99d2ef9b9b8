package session

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A cloned machine has the same node certificate as the original machine. This file decides which of the two
// machines gets the node's session.

const (
	// candidateHeader is the HTTP header of a session request that describes the requesting machine, as a
	// JSON-encoded candidate.
	candidateHeader = "Shoal-Machine"
	// holderHeader is the HTTP header that is sent when a machine is rejected for using a duplicate node
	// identity. It contains the IP address of the machine that keeps the identity.
	holderHeader = "Shoal-Identity-Holder"
	// probeMethod is the method that the leader calls to test whether an open session is alive. No node
	// implements the method, but nodes of all releases reply with an error, which is enough.
	probeMethod = "probe-session"
	// probeTimeout is how long the machine that holds a session has to answer a probe on a LAN.
	probeTimeout = time.Second
)

// candidate describes a machine that requests a node's session.
type candidate struct {
	Machine api.Machine
	Addr    string // Addr is the same address as in the machine's Hello frame.
	Ticket  string `json:",omitempty"` // Ticket comes from the Welcome frame of the machine's previous session.

	from string // from is the source IP address of the request.
}

func candidateOf(r *http.Request) candidate {
	var c candidate
	if json.Unmarshal([]byte(r.Header.Get(candidateHeader)), &c) != nil {
		c = candidate{}
	}
	c.from = host(r.RemoteAddr)
	return c
}

// continues reports whether the candidate is clearly the same daemon that opened the old session and has
// since abandoned it. A live clone of a virtual machine has the same ticket, but a different IP address.
func (c candidate) continues(old *conn) bool {
	return c.from == old.candidate.from && c.Ticket == old.ticket
}

// isOtherMachine reports whether a machine is probably different from the host that had the node's last
// session. A host that has not rebooted since that session counts as the same machine, even if its IP address
// changed.
func isOtherMachine(n *api.Node, m api.Machine, addr string) bool {
	last := n.Machine
	switch {
	case last.Boot == "" || m.Boot == "" || last.Boot == m.Boot:
		return false
	case last.Hardware != "" && m.Hardware != "":
		return last.Hardware != m.Hardware
	}
	return n.Addr != addr
}

// DuplicateError indicates that another machine has this node's identity and has a working session with the leader.
type DuplicateError struct {
	Holder string // Holder is the IP address of the other machine.
}

func (e *DuplicateError) Error() string {
	return "the machine at " + e.Holder + " has the same node identity and is already connected"
}

var errOtherMachine = errors.New("another machine had this node's identity a moment ago; waiting to see whether that machine reconnects")

// admit checks whether a machine may open the node's session and replace any existing session. It returns an
// error if the machine is rejected.
func (s *Server) admit(ctx context.Context, nodeID string, c candidate) error {
	old, monitor := s.sessionOf(nodeID)
	n, member := s.cfg.Store.View().Nodes.Get(nodeID)
	if monitor == nil || !member {
		return nil // The open method reports why no session can be opened.
	}
	// A manager that was restored from a backup has the identity of the original machine, which may still be
	// running and may connect first. The leader must not reject its own host: that would stop raft, and the
	// original machine would lose its session too.
	ownHost := s.isOwnHost(c.Machine)
	displacesOther := ownHost && old != nil && !s.isOwnHost(old.candidate.Machine)
	if old != nil && !c.continues(old) && !displacesOther {
		monitor.await(nodeID, s.probeTime(nodeID)+probeTimeout)
		if s.answers(ctx, nodeID) {
			return &DuplicateError{Holder: n.MachineAddr()}
		}
	}
	if !ownHost && isOtherMachine(n, c.Machine, c.Addr) && time.Since(monitor.lastSeen(n)) < reconnectTime {
		monitor.await(nodeID, 2*maxPause)
		return errOtherMachine
	}
	return ctx.Err()
}

// isOwnHost reports whether a machine is the one on which this manager runs.
func (s *Server) isOwnHost(m api.Machine) bool { return m.Boot != "" && m.Boot == s.cfg.Machine.Boot }

// sessionOf returns the node's session, if there is one, and the heartbeat monitor. The monitor is nil unless
// this manager is the leader.
func (s *Server) sessionOf(nodeID string) (*conn, *heartbeatMonitor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return nil, nil
	}
	return s.sessions[nodeID], s.heartbeatMonitor
}

func (s *Server) probeTime(nodeID string) time.Duration { return probeTimeout + s.Delay(nodeID) }

// answers reports whether a daemon responds to a probe on the node's existing session. A daemon closes its
// session before it requests a new one, so a response proves that the machine requesting a session now is a
// second machine. A heartbeat would not prove this, because it could have been delayed.
func (s *Server) answers(ctx context.Context, nodeID string) bool {
	ctx, cancel := context.WithTimeout(ctx, s.probeTime(nodeID))
	defer cancel()
	answers, err := s.ask(ctx, probeMethod, nil, nodeID)
	return err == nil && ctx.Err() == nil && !errdefs.IsUnavailable(answers[nodeID].Err)
}

// lastSeen returns the last time at which the leader had evidence that the node was running.
func (p *heartbeatMonitor) lastSeen(n *api.Node) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s, ok := p.lastHeartbeats[n.ID]; ok {
		return s.last
	}
	if n.Status.State == swarm.NodeStateDown && n.DownSince.Before(time.Now()) {
		return n.DownSince
	}
	return time.Time{}
}

// candidate returns the header value that describes this machine in a session request.
func (c *Client) candidate() string {
	c.mu.Lock()
	own := candidate{Machine: c.hello.Machine, Addr: cmp.Or(c.hello.Addr, "unknown"), Ticket: c.ticket}
	c.mu.Unlock()
	text, _ := json.Marshal(own) // Marshaling a struct of strings cannot fail.
	return string(text)
}

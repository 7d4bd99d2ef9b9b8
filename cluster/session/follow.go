package session

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"
)

// leaveSessionTimeout is how long a node waits for the leader to close a session that the node is leaving.
const leaveSessionTimeout = time.Second

// leaveReplacedLeader ends the session with a leader that other managers have replaced. It sends the new managers'
// leadership claim to the old leader, and waits for that leader to close the connection. If the node closed
// the connection while it had unread data, the claim could be lost.
func (c *Client) leaveReplacedLeader(ctx context.Context, base string, claim []byte, replacement chan<- []byte, stream io.Closer, frames *frameReader) error {
	why := &replacedError{base}
	c.refused.Store(why)
	defer time.AfterFunc(leaveSessionTimeout, func() { _ = stream.Close() }).Stop()
	select {
	case replacement <- claim:
	case <-ctx.Done():
		return why
	}
	for {
		if err := frames.next(new(leaderFrame)); err != nil {
			return why
		}
	}
}

// replacedError means that the node rejects a leader because other managers have replaced that leader.
type replacedError struct{ base string }

func (e *replacedError) Error() string {
	return "the manager at " + strings.TrimPrefix(
		e.base,
		"https://",
	) + ` has an old state of the cluster: meanwhile, a backup was restored on another node, or "swarm init --force-new-cluster" was used there; looking for that node`
}

// Refused returns the reason why the node rejected the last leader that it found, or "" if the node accepted
// that leader.
func (c *Client) Refused() string {
	if why := c.refused.Load(); why != nil {
		return why.Error()
	}
	return ""
}

// On slow links, a leader that has lost its quorum only steps down seconds after the other managers have
// elected a new leader. A node that reconnected to the old leader during that time would get an outdated
// state and remove its new tasks.

// deposedFor is how long a node rejects leaders with an older raft term. It is longer than an old leader
// needs to step down at round-trip times of up to 1.5 s. The rejection expires because raft terms can also go
// backward when all managers are started from copies of their disks.
const deposedFor = 15 * time.Second

var errDeposed = errors.New("this manager does not know yet that another manager is the leader")

// newestTerm is the raft term of the last leader that this node accepted.
type newestTerm struct {
	term  uint64
	since time.Time
}

// admits reports whether the node should accept a leader with the given raft term. The term is 0 if the
// leader did not send one.
func (n *newestTerm) admits(term uint64, now time.Time) bool {
	switch {
	case term == 0 || term == n.term:
	case term < n.term && now.Sub(n.since) < deposedFor:
		return false
	default:
		n.term, n.since = term, now
	}
	return true
}

package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// sessionPoll is how often Reconnect checks whether the node has a session with the leader.
const sessionPoll = 50 * time.Millisecond

// Reconnect makes this node look for its managers at the given address, and returns when the node has a
// session with the leader. It is meant for a node that a moved or restored manager cannot connect to. The
// address is not trusted: the manager there must have a certificate of the node's cluster.
func (n *Node) Reconnect(ctx context.Context, addr string) error {
	addr, err := checkRemoteAddr(addr)
	if err != nil {
		return err
	}
	r, _ := n.Current()
	if r == nil {
		return errNotIn
	}
	p := r.Parts()
	if p.Locked != nil {
		return errdefs.ErrUnavailable.WithMessage(`this manager is locked: run "shoal swarm unlock" first`)
	}
	if p.Manager != nil && p.Manager.Leader() != "" {
		return errdefs.ErrFailedPrecondition.WithMessage("this node is a manager and is already connected to a leader: " +
			"run the command on the node that cannot find the managers")
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	session, epoch := p.Outside.Session(), p.Record.Get().Epoch
	if err := p.contact(ctx, addr, n.log); err != nil {
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("cannot reconnect to %s: %v", addr, err))
	}
	n.log.Info("found the managers at an address that the user gave", zap.String("addr", addr))
	if p.Record.Get().Epoch == epoch {
		session = 0 // The epoch is unchanged, so an existing session is with the same managers and counts as success.
	}
	connected := false
	notify.Until(ctx, sessionPoll, func() bool {
		// Look up the running cluster member again on each poll, because a former manager restarts as a
		// worker after it reconnects.
		cur, _ := n.Current()
		if cur != nil && cur.Parts().Outside != nil {
			now := cur.Parts().Outside.Session()
			connected = now != 0 && (cur != r || now != session)
		}
		return connected
	})
	if !connected {
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
			`a manager of this swarm answers at %s, but this node has no session with the leader after %s: run "shoal doctor" on this node`, addr, startTimeout))
	}
	return nil
}

// checkRemoteAddr validates the address of another node, and adds the default port if the address has none.
func checkRemoteAddr(given string) (string, error) {
	addr := withPort(given)
	host, port, err := net.SplitHostPort(addr)
	number, _ := strconv.ParseUint(port, 10, 16)
	validHost := host != "" && !strings.ContainsAny(host, "/ ")
	if err != nil || !validHost || number == 0 || strconv.FormatUint(number, 10) != port {
		return "", invalid("address %q: must be HOST or HOST:PORT, such as 192.0.2.10:2377", given)
	}
	return addr, nil
}

// contact verifies the manager at the given address, and makes the node use that address for its next session.
func (p *Parts) contact(ctx context.Context, addr string, log *zap.Logger) error {
	if p.Record.Get().Underlay.On() {
		names, err := p.Outside.Reconnect(ctx, addr)
		if err != nil {
			return err
		}
		return p.Record.Change(func(id *Identity) { id.Underlay.Names = names })
	}
	// This connection needs no certificate of this node, which may have expired while the managers were lost.
	conn, err := p.Outside.Port.DialExpired(ctx, addr, ca.Peer{Role: ca.RoleManager})
	if err != nil {
		return err
	}
	manager := cluster.ViaOf(conn)
	_ = conn.Close()
	if manager.NodeID == p.Record.Get().NodeID {
		return errors.New(
			`the manager at that address has this node's ID; if that manager was restored to replace this node, run "shoal swarm leave --force" on this node, and join again`,
		)
	}
	if !p.Credentials.Expired(time.Now()) {
		// If the node still has a session with a former manager, it closes that session when it learns of the
		// newer cluster epoch.
		theirs, err := EpochCall.Ask(ctx, p.Client.ToNode(manager.NodeID, manager.Addr.String()), EpochMessage{})
		if err != nil {
			return err
		}
		p.FollowedEpoch(log).Receive(theirs.Claim)
	}
	p.Client.Announce(manager.NodeID, manager.Addr.String())
	return nil
}

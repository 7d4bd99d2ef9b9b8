package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// A data directory that appears on a different machine was either moved or copied. Before such a node starts,
// it asks the leader which is the case. Checking only when the node requests a session would be too late in
// two cases: a manager is already running raft by then, and in a WireGuard network, two machines with the
// same key disrupt each other's traffic.

const (
	// identityTimeout is how long the managers have to respond to the clone check. If no manager responds,
	// the node starts anyway.
	identityTimeout = 3 * time.Second
	// lastHostInterval is how often the node checks whether its host record (host.json) needs to be rewritten.
	// It is short because a clone finds the managers by that record, which is out of date right after a restore.
	lastHostInterval = time.Second
	// ownAddrInterval is how often the node looks up its own address for that record. In a WireGuard network, the lookup
	// lists all network interfaces, which costs more with each container.
	ownAddrInterval = 30 * time.Second
	// These are the limits of the backoff between two clone checks by a node that has no session with the leader.
	minOfflinePause, maxOfflinePause = 5 * time.Second, time.Minute
)

// lastHost describes the machine on which this data directory last had a session with the leader.
type lastHost struct {
	Machine api.Machine
	Addr    netip.AddrPort
	// Managers lists the managers with their addresses outside the WireGuard network, if there is one. A
	// manager includes itself, so that its clone can find it.
	Managers []swarm.Peer
}

func (g *cloneGuard) lastHostPath() string { return filepath.Join(workerDir(g.dataDir), "host.json") }

// loadLastHost reads the host record. It returns the zero value if the record is missing or unreadable, as it
// is after an upgrade.
func (g *cloneGuard) loadLastHost() (last lastHost) {
	raw, err := os.ReadFile(g.lastHostPath())
	if err != nil || json.Unmarshal(raw, &last) != nil {
		return lastHost{}
	}
	return last
}

// differsFrom reports whether the given machine may be different from the recorded one. An ordinary reboot
// does not count as a difference, so it does not delay startup.
func (last lastHost) differsFrom(m api.Machine, addr netip.AddrPort) bool {
	rebooted := last.Machine.Boot != "" && last.Machine.Boot != m.Boot
	return rebooted && (last.Machine.Hardware != m.Hardware || last.Addr != addr)
}

// recordHost keeps the host record of this machine up to date, starting with the node's first session with
// the leader.
func (g *cloneGuard) recordHost(ctx context.Context) error {
	m := g.member
	select {
	case <-m.parts.Heard:
	case <-ctx.Done():
		return ctx.Err()
	}
	written, _ := os.ReadFile(g.lastHostPath())
	addr, lookedUp := g.ownAddr(), time.Now()
	var last lastHost
	for began := time.Now(); ctx.Err() == nil; notify.Sleep(ctx, poll.Delay(g.recordInterval(began))) {
		if time.Since(lookedUp) >= ownAddrInterval {
			addr, lookedUp = g.ownAddr(), time.Now()
		}
		now := lastHost{Machine: g.machine, Addr: addr, Managers: m.outerAddrs(m.peers.managers.List())}
		if now.Addr == last.Addr && slices.Equal(now.Managers, last.Managers) {
			continue
		}
		last = now
		raw, err := json.Marshal(now)
		if err != nil || bytes.Equal(raw, written) {
			continue
		}
		written = raw // If the write fails, it is not retried until the record changes again.
		err = errors.Join(os.MkdirAll(workerDir(g.dataDir), 0o700), atomicfile.Write(g.lastHostPath(), raw, 0o600))
		if err != nil {
			m.log.Warn("cannot save this machine's host record; detecting a clone of this machine will take longer", zap.Error(err))
		}
	}
	return ctx.Err()
}

// recordInterval returns how often recordHost checks the record. After its start, the only node of a cluster
// has no other managers to keep track of.
func (g *cloneGuard) recordInterval(began time.Time) time.Duration {
	if s := g.member.peers.store; s != nil && s.View().Nodes.Len() == 1 && time.Since(began) > poll.Relaxed {
		return poll.Relaxed
	}
	return lastHostInterval
}

// ownAddr returns the address that identifies this machine to users.
func (g *cloneGuard) ownAddr() netip.AddrPort {
	id := g.member.parts.Record.Get()
	if id.Underlay.On() {
		if outer, err := id.Endpoints(); err == nil && len(outer) > 0 {
			return outer[0]
		}
	}
	addr, _ := netip.ParseAddrPort(id.AdvertiseAddr) // The address was validated when it was loaded.
	return addr
}

// findHolder returns the IP address of another machine that holds this node's session with the leader, or ""
// if none is found.
func (g *cloneGuard) findHolder(ctx context.Context) string {
	if !g.loadLastHost().differsFrom(g.machine, g.ownAddr()) {
		return ""
	}
	return g.askLeader(ctx, false).Holder
}

// watchWhileOffline returns a DuplicateError if this node has no session with the leader because another
// machine holds the session. This check is needed in a WireGuard network. There, only one of two machines
// with the same key can reach the leader, so the leader never gets to reject the other machine.
func (g *cloneGuard) watchWhileOffline(ctx context.Context) error {
	m := g.member
	if !m.parts.Record.Get().Underlay.On() {
		return nil
	}
	for pause := minOfflinePause; notify.Sleep(ctx, pause); {
		if m.session.up.Load() {
			pause = minOfflinePause
			continue
		}
		if holder := g.askLeader(ctx, false).Holder; holder != "" {
			return &session.DuplicateError{Holder: holder}
		}
		pause = min(pause+minOfflinePause, maxOfflinePause)
	}
	return ctx.Err()
}

// askLeader asks all managers in parallel whether another machine is using this node's identity. It returns
// the leader's response, if there is one.
func (g *cloneGuard) askLeader(ctx context.Context, refused bool) session.IdentityAnswer {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	id := g.member.parts.Record.Get()
	managers := g.loadLastHost().Managers
	if len(managers) == 0 {
		managers = slices.Clone(id.Managers)
	}
	for _, addr := range id.Underlay.Names { // These addresses may be relays in front of managers that are behind NAT.
		managers = append(managers, swarm.Peer{Addr: addr})
	}
	request := session.IdentityRequest{Addr: g.ownAddr().Addr(), Machine: g.machine, Refused: refused}
	answers := make(chan session.IdentityAnswer, len(managers)+1)
	var requests sync.WaitGroup
	for _, manager := range managers {
		requests.Go(func() {
			answer, err := g.askManager(ctx, manager, request)
			if leader, ok := errors.AsType[*rpc.NotLeaderError](err); ok {
				manager.NodeID = leader.NodeID
				if !id.Underlay.On() {
					manager.Addr = leader.Addr
				}
				answer, err = g.askManager(ctx, manager, request)
			}
			if err == nil {
				answers <- answer
				cancel()
			}
		})
	}
	requests.Wait()
	close(answers)
	return <-answers
}

// askManager asks one manager whether another machine is using this node's identity. It works without raft,
// gossip or the WireGuard device.
func (g *cloneGuard) askManager(ctx context.Context, manager swarm.Peer, request session.IdentityRequest) (answer session.IdentityAnswer, err error) {
	parts := &g.member.parts
	if !parts.Record.Get().Underlay.On() {
		return rpc.IdentityCall.Ask(ctx, parts.Client.ToNode(manager.NodeID, manager.Addr), request)
	}
	outer := parts.Credentials.NoCertConfig(cluster.ProtocolForward, ca.Peer{})
	inner := parts.Credentials.ClientConfig(cluster.ProtocolHTTP, ca.Peer{NodeID: manager.NodeID, Role: ca.RoleManager})
	conn, _, err := cluster.DialThrough(ctx, manager.Addr, manager.NodeID, outer, inner)
	if err != nil {
		return answer, err
	}
	defer conn.NetConn().Close()
	transport := rpc.Over(conn)
	defer transport.CloseIdleConnections()
	return rpc.IdentityCall.Ask(ctx, rpc.ToHost(transport, "manager"), request)
}

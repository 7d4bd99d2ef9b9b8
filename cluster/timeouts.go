package cluster

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/link"
)

// Links returns what is known about the network path to another node. It must be fast.
type Links func(nodeID string) link.Link

// timeouts holds raft's timeouts. On a follower in a LAN, all of them equal RaftConfig.ElectionTimeout.
type timeouts struct {
	heartbeat time.Duration // heartbeat is how long a follower waits for the leader. A leader derives its heartbeat timers from it.
	election  time.Duration // election is how long a candidate waits for votes.
	lease     time.Duration // lease is how long a leader waits for a majority to respond.
}

// raftLosses is how many consecutive losses of a packet raft's timeouts allow for. The number can be small
// because a leader uses a second connection to a follower while a heartbeat is late, and leadership is lost
// only if a majority of the managers lose contact.
const raftLosses = 3

// soleLease is the lease of a leader that is the only server. Raft wakes up once per lease to count the servers that
// respond. The lease is not longer, because the first count after another server is added still waits this long.
const soleLease = 2 * time.Second

// electionTime returns how long an election may take over a network link: two round trips to connect, one for
// the vote, and three more to allow for lost packets.
func electionTime(base time.Duration, l link.Link) time.Duration {
	return base + max(l.Trips(6), l.Outage())
}

// planTimeouts returns the raft timeouts for one server. The time after which a follower gives up on the
// leader depends only on the follower's own link to the leader, so nearby followers react quickly even if
// other followers are far away. The lease and election timeouts depend on the slowest server, because the
// nearby servers may be the ones that failed.
func planTimeouts(base time.Duration, servers []raft.Server, self, leader raft.ServerID, links Links) timeouts {
	var slowest link.Link
	for _, s := range servers {
		if s.ID != self {
			slowest = link.Slower(slowest, links(string(s.ID)))
		}
	}
	t := timeouts{heartbeat: base, election: electionTime(base, slowest), lease: base + slowest.Stall(raftLosses)}
	switch leader {
	case self:
		// Raft's own heartbeat timers expire after a tenth to a fifth of this time, which is after the next trigger
		// of sendHeartbeats.
		t.heartbeat = 2 * base
		if len(servers) == 1 {
			t.lease = max(t.lease, soleLease)
		}
	case "": // No leader is known, so an election may be in progress.
		t.heartbeat = t.election
	default:
		t.heartbeat += links(string(leader)).Stall(raftLosses)
	}
	return t
}

// linksEvery is how often raft's timeouts are recalculated from the current network links.
const linksEvery = 250 * time.Millisecond

// followLinks keeps adjusting raft's timeouts to the network links between the managers, until stop is closed.
func (r *Raft) followLinks(h *raft.Raft, stop <-chan struct{}) {
	adapt := r.timeoutAdapter(h)
	serversChanged := observeServers(h)
	// Raft calls this filter before it continues, so a leader that steps down starts its timer with a follower's timeout.
	h.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			_ = adapt() // The loop below gets the same error, and logs it.
		}
		return false
	}))
	for {
		changed := r.leaderSeen.next()
		if err := adapt(); err != nil {
			r.log.Error("cannot adapt raft's timeouts to slow links", zap.Error(err))
			return
		}
		var again <-chan time.Time
		if _, leader := h.LeaderWithID(); len(servers(h)) > 1 || string(leader) != r.nodeID {
			again = poll.Next(linksEvery)
		}
		select {
		case <-again:
		case <-serversChanged:
		case <-changed:
		case <-stop:
			return
		}
	}
}

// timeoutAdapter returns a function that gives raft the timeouts for its current leader, servers and links.
// Several goroutines may call the function.
func (r *Raft) timeoutAdapter(h *raft.Raft) func() error {
	base := r.cfg.ElectionTimeout
	var mu sync.Mutex
	now := timeouts{base, base, base}
	return func() error {
		mu.Lock()
		defer mu.Unlock()
		_, leader := h.LeaderWithID()
		members := h.GetConfiguration().Configuration().Servers
		next := planTimeouts(base, members, raft.ServerID(r.nodeID), leader, r.cfg.Links)
		if next == now {
			return nil
		}
		err := r.reconfigure(h, func(c *raft.Config) {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = next.heartbeat, next.election, next.lease
		})
		if err == nil {
			now = next
		}
		return err
	}
}

// reconfigure changes the configuration of a running raft instance through reflection. Raft's own
// ReloadConfig cannot change the leader lease, and rejects a lease that is longer than the heartbeat timeout.
// Replacing the configuration is safe because raft reads it from one atomic value on each use. No safety
// guarantee depends on the lease, which only makes a leader without a majority step down.
// TestLeaseIsReconfigured fails if a new version of raft stores its configuration differently.
func (r *Raft) reconfigure(h *raft.Raft, change func(*raft.Config)) error {
	field := reflect.ValueOf(h).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return errors.New("the raft library has no configuration field that can be replaced")
	}
	r.configuring.Lock()
	defer r.configuring.Unlock()
	value := (*atomic.Value)(field.Addr().UnsafePointer())
	c, ok := value.Load().(raft.Config)
	if !ok {
		return fmt.Errorf("raft's configuration has the unexpected type %T", value.Load())
	}
	change(&c)
	value.Store(c)
	return nil
}

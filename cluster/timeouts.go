package cluster

import (
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"shoal/internal/link"
)

// Links returns what is known of the path to another node. It must be fast.
type Links func(nodeID string) link.Link

// timeouts are those of raft. In a LAN, all are RaftConfig.ElectionTimeout.
type timeouts struct {
	heartbeat time.Duration // a follower waits so long for the leader; the leader sends ten times as often
	election  time.Duration // a candidate waits so long for votes
	lease     time.Duration // a leader waits so long for a majority
}

// raftLosses is how often in a row a packet may be lost. A leader has two connections to each
// follower, of which one is enough, and a majority must miss it.
const raftLosses = 3

// electionTime returns how long an election over a link may take: two round trips to connect,
// one for the vote, and as many for lost packets.
func electionTime(base time.Duration, l link.Link) time.Duration {
	return base + max(l.Trips(6), l.Outage())
}

// planTimeouts returns the timeouts of one server. Only its own link to the leader decides when
// it gives that up, so near followers stay fast if others are far. The lease and an election
// may depend on the slowest server: the near ones may be those that failed.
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
	case "": // an election may be in progress
		t.heartbeat = t.election
	default:
		t.heartbeat += links(string(leader)).Stall(raftLosses)
	}
	return t
}

// linksEvery is how often the timeouts are compared with the links.
const linksEvery = 250 * time.Millisecond

// followLinks keeps raft's timeouts as long as the links need, until stop closes.
func (r *Raft) followLinks(h *raft.Raft, stop <-chan struct{}) {
	base := r.cfg.ElectionTimeout
	now := timeouts{base, base, base}
	tick := time.NewTicker(linksEvery)
	defer tick.Stop()
	for {
		changed := r.leaderSeen.next()
		_, leader := h.LeaderWithID()
		next := planTimeouts(base, h.GetConfiguration().Configuration().Servers, raft.ServerID(r.nodeID), leader, r.cfg.Links)
		if next != now {
			err := r.reconfigure(h, func(c *raft.Config) {
				c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = next.heartbeat, next.election, next.lease
			})
			if err != nil {
				r.log.Error("cannot adapt raft's timeouts to slow links", zap.Error(err))
				return
			}
			now = next
		}
		select {
		case <-tick.C:
		case <-changed:
		case <-stop:
			return
		}
	}
}

// reconfigure changes the configuration of a running raft. Raft's own ReloadConfig cannot change
// the lease, and refuses one that is longer than the heartbeat timeout. But raft reads all of
// its configuration from one atomic value for each use, and no guarantee depends on the lease:
// it only makes a leader without a majority step down. TestLeaseIsReconfigured fails if a new
// version of raft keeps its configuration otherwise.
func (r *Raft) reconfigure(h *raft.Raft, change func(*raft.Config)) error {
	field := reflect.ValueOf(h).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return errors.New("raft has no configuration that can be replaced")
	}
	r.configuring.Lock()
	defer r.configuring.Unlock()
	value := (*atomic.Value)(field.Addr().UnsafePointer())
	c, ok := value.Load().(raft.Config)
	if !ok {
		return fmt.Errorf("raft's configuration is a %T", value.Load())
	}
	change(&c)
	value.Store(c)
	return nil
}

package world

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/internal/membership"
)

// ObserveRaft implements daemon.Observer.
func (p *process) ObserveRaft(raft *cluster.Raft) { p.raft.Store(raft) }

// Raft returns the state of raft on this host. It is the zero value if the running daemon has never been a manager.
func (h *Host) Raft() cluster.Stats {
	if p := h.process.Load(); p != nil && p.raft.Load() != nil {
		return p.raft.Load().Stats()
	}
	return cluster.Stats{}
}

// Identity returns the identity in the host's data directory. It is the zero value if the host is in no cluster.
func (h *Host) Identity() membership.Identity {
	var id membership.Identity
	raw, err := os.ReadFile(filepath.Join(h.DataDir, "node.json"))
	if err != nil || json.Unmarshal(raw, &id) != nil {
		return membership.Identity{}
	}
	return id
}

// NodeID returns the node ID in the host's data directory, or "".
func (h *Host) NodeID() string { return h.Identity().NodeID }

// SetOutsider says whether the host is a former manager or a clone. The commits of such a host do not change the
// state of the cluster, so World.State, World.Leader and the Commit hooks ignore them.
func (h *Host) SetOutsider(outsider bool) { h.outsider.Store(outsider) }

// IsOutsider returns the value of the last call of SetOutsider.
func (h *Host) IsOutsider() bool { return h.outsider.Load() }

// IsClone reports whether Clone has added the host.
func (h *Host) IsClone() bool { return h.isClone.Load() }

// Clone adds a host that is unplugged, and has a copy of this host's data directory, images and volumes. The copy
// has no containers.
func (h *Host) Clone() *Host {
	h.changing.Lock()
	defer h.changing.Unlock()
	time.Sleep(time.Nanosecond) // Virtual time advances only when all goroutines wait, so nothing is writing files afterward.
	clone := h.world.AddHost()
	clone.unplugged.Store(true)
	clone.isClone.Store(true)
	h.world.Tracef("%s has a copy of the disk of %s", clone.Name, h.Name)
	Must(CopyTree(h.Disk, clone.Disk))
	Must(copyAttributes(h.Disk, clone.Disk))
	clone.Engine.CopyFrom(h.Engine)
	return clone
}

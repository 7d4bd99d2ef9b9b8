package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// sameMoment is how much the times may differ at which the volumes of a group were recorded as having left a node together.
const sameMoment = 10 * time.Second

// FormerData is what a former home node has kept of all volumes of a group.
type FormerData struct {
	NodeID string
	// Until is when the cluster stopped using the data.
	Until time.Time
	// entries has the record of each volume's data, by volume name.
	entries map[string]api.FormerHome
}

// NameOf returns the name under which the node has the data of a volume.
func (d FormerData) NameOf(u *Use) string {
	if aside := d.entries[u.Name].Aside; aside != "" {
		return aside
	}
	return u.Name
}

// FormerDataOn returns the newest data of the whole group that a former home node has. If nodeID is empty, it considers
// all nodes that are up.
func (fr FailoverRules) FormerDataOn(g Group, nodeID string) (newest FormerData, found bool) {
	for _, h := range g[0].Former {
		isCandidate := h.NodeID != g[0].Home && fr.nodes.Up(h.NodeID) && (nodeID == "" || h.NodeID == nodeID)
		if !isCandidate || found && !h.Until.After(newest.Until) {
			continue
		}
		if d, isWhole := fr.formerDataLike(g, h); isWhole {
			newest, found = d, true
		}
	}
	return newest, found
}

// formerDataLike collects the data that the group's volumes left on a node at the same moment as the given entry.
func (fr FailoverRules) formerDataLike(g Group, first api.FormerHome) (d FormerData, isWhole bool) {
	d = FormerData{NodeID: first.NodeID, Until: first.Until, entries: map[string]api.FormerHome{}}
	distance := func(h api.FormerHome) time.Duration { return h.Until.Sub(first.Until).Abs() }
	for _, u := range g {
		for _, h := range u.Former {
			best, has := d.entries[u.Name]
			isCloser := !has || distance(h) < distance(best)
			if h.NodeID == first.NodeID && distance(h) <= sameMoment && isCloser && !fr.isInUse(h.Aside) {
				d.entries[u.Name] = h
			}
		}
	}
	return d, len(d.entries) == len(g)
}

// isInUse reports whether a service mounts data that was set aside.
func (fr FailoverRules) isInUse(aside string) bool {
	if aside == "" {
		return false
	}
	for range fr.view.Services.By(store.ByVolume, aside) {
		return true
	}
	return false
}

// BetterFormerData returns the data of a former home node if no node that is up has a volume replica that is as recent.
func (fr FailoverRules) BetterFormerData(g Group) (FormerData, bool) {
	d, found := fr.FormerDataOn(g, "")
	hasReplica := !g.CopiedAt(d.NodeID).IsZero() // A failover to that node would promote the replica.
	return d, found && !hasReplica && d.Until.After(g.CopiedAt(fr.BestCopy(g)))
}

// ReturnToFormerHome makes a group continue with the data of a former home node, and returns all records that it has changed.
// Data that was set aside first has to get its name back, which is an operation of each such volume. The first volume's
// operation or outcome has the given ID.
func (s *Survey) ReturnToFormerHome(g Group, d FormerData, id string, answers api.VolumeAnswers, now time.Time) Group {
	from := g[0].Home
	paths := g.HostPathsOn(from)
	notice := fmt.Sprintf("the data that %s had until %s", s.Nodes.Name(d.NodeID), d.Until.UTC().Format(timeFormat))
	text := fmt.Sprintf("is on %s: %s", s.Nodes.Name(d.NodeID), notice)
	for _, path := range paths {
		text += "; " + s.Locator.DescribeLeftPath(path)
		s.leaveHostPath(path, d.NodeID)
	}
	for _, u := range g {
		h := d.entries[u.Name]
		if h.Aside != "" {
			op := api.VolumeOperation{ID: id, Kind: api.OperationRestore, From: from, To: d.NodeID}
			op.Undelete = h.Aside
			op.Notice = notice
			op.Hostnames = u.HostnamesOf(h)
			Group{u}.Begin(op, now)
		} else {
			u.SetHome(d.NodeID, answers.Of(u.Name), now)
			u.Notice = notice
			u.FailedOverAt = now
			u.Fresh = len(u.Users) > 0
			u.Outcome = &api.VolumeOutcome{ID: id, Kind: api.OperationFailover, At: now, Text: text}
			u.OutcomeNotes = nil
		}
		id = api.NewID()
	}
	return slices.Concat(g, paths)
}

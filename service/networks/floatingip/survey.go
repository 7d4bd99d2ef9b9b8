package floatingip

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The routers of two sites can have the same MAC address, for example with VRRP or a hypervisor's NAT. The
// leader therefore also has each candidate node probe its local network for a floating IP while another node
// holds the IP. A node that gets no reply is at a different site.

// surveyAgain is the delay after which a node that got no reply probes for the floating IP again.
const surveyAgain = 30 * time.Second

// Links makes nodes probe their local network for IP addresses. The result has an entry for each node that
// has responded.
type Links interface {
	Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr
}

// survey detects which nodes are not on the same local network as a floating IP, and records them in
// AddressHolder.OffLink.
type survey struct {
	store *store.Store
	links Links
	asked map[linkProbe]time.Time
}

// linkProbe identifies one node's probe for one floating IP. It includes the node's own address, so a node
// whose address has changed probes again.
type linkProbe struct {
	addr   netip.Prefix
	nodeID string
	from   api.HostAddr
}

func (s *survey) run(ctx context.Context) error {
	return s.store.RunOnChange(ctx, func() time.Duration { return s.round(ctx, time.Now()) }, api.KindCluster, api.KindNode)
}

// round runs the probes that are due. It returns the delay until the next round, or 0 if no round is needed
// until something changes.
func (s *survey) round(ctx context.Context, now time.Time) (again time.Duration) {
	v := s.store.View()
	if v.Cluster() == nil {
		return 0
	}
	asked := map[linkProbe]time.Time{}
	for _, w := range v.Cluster().FloatingAddresses() {
		h, held := heldAtSite(v, w.Prefix)
		var due []linkProbe
		for _, q := range linkProbes(w, h, &v.Nodes) {
			at, done := s.asked[q]
			offLink := slices.Contains(h.OffLink, q.nodeID)
			if done {
				asked[q] = at
			}
			if held && (!done || offLink && now.Sub(at) >= surveyAgain) {
				due = append(due, q)
			}
			if held && (!done || offLink) {
				again = surveyAgain
			}
		}
		for _, q := range s.ask(ctx, h, due) {
			asked[q] = now
		}
	}
	s.asked = asked
	return again
}

// heldAtSite returns the holder of a floating IP that is bound to a site, and reports whether that node
// currently has the IP.
func heldAtSite(v *store.View, a netip.Prefix) (api.AddressHolder, bool) {
	for _, h := range v.Cluster().AddressHolders {
		if h.Addr == a && h.Site != "" {
			n, ok := v.Nodes.Get(h.NodeID)
			return h, ok && n.Status.State == swarm.NodeStateReady && slices.Contains(n.HeldAddrs, api.HeldAddr{Addr: a.Addr()})
		}
	}
	return api.AddressHolder{}, false
}

// linkProbes returns a probe for each candidate node that appears to be at the floating IP's site. Nodes with
// an address command never probe, because cloud routers reply for every address.
func linkProbes(w api.FloatingAddress, h api.AddressHolder, nodes Nodes) (all []linkProbe) {
	if h.Site == "" {
		return nil
	}
	for _, n := range Candidates(w, nodes) {
		own, _ := n.HostAddrIn(w.Prefix)
		canAsk := n.Status.State == swarm.NodeStateReady && !slices.Contains(n.Features, api.FeatureAddressCommand)
		if n.ID != h.NodeID && own.GatewayMAC == h.Site && canAsk {
			all = append(all, linkProbe{w.Prefix, n.ID, own})
		}
	}
	return all
}

// ask makes nodes probe for a floating IP and stores the result. It returns the probes whose result was stored.
func (s *survey) ask(ctx context.Context, h api.AddressHolder, due []linkProbe) []linkProbe {
	// An unanswered probe is meaningful only while the holder of the floating IP is up, and the holder's host
	// may have failed a moment ago.
	holderReplies := func() bool {
		_, ok := s.links.Taken(ctx, nil, []string{h.NodeID})[h.NodeID]
		return ok
	}
	if len(due) == 0 || !holderReplies() {
		return nil
	}
	var nodeIDs []string
	for _, q := range due {
		nodeIDs = append(nodeIDs, q.nodeID)
	}
	replies := s.links.Taken(ctx, []netip.Prefix{h.Addr}, nodeIDs)
	if !holderReplies() {
		return nil
	}
	stored := false
	err := s.store.Update(ctx, func(tx *store.Tx) error {
		is, held := heldAtSite(&tx.View, h.Addr)
		stored = held && is.NodeID == h.NodeID
		offLink := offLinkAfter(is.OffLink, replies)
		if !stored || slices.Equal(offLink, is.OffLink) {
			return nil
		}
		cl := tx.Cluster().CloneForSystemUpdate()
		cl.AddressHolders = slices.Clone(cl.AddressHolders)
		i := slices.IndexFunc(cl.AddressHolders, func(o api.AddressHolder) bool { return o.Addr == h.Addr })
		cl.AddressHolders[i].OffLink = offLink
		return tx.Put(cl)
	})
	if err != nil || !stored {
		return nil // The next round repeats the probes.
	}
	return slices.DeleteFunc(due, func(q linkProbe) bool {
		_, replied := replies[q.nodeID]
		return !replied
	})
}

// offLinkAfter updates the list of nodes whose probes for a floating IP go unanswered, using the new replies.
// The result is sorted.
func offLinkAfter(before []string, replies map[string][]api.TakenAddr) (after []string) {
	off := map[string]bool{}
	for _, id := range before {
		off[id] = true
	}
	for id, taken := range replies {
		off[id] = len(taken) == 0
	}
	maps.DeleteFunc(off, func(_ string, yes bool) bool { return !yes })
	return slices.Sorted(maps.Keys(off))
}

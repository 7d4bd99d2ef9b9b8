package session

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Other nodes identify a node's tunnels by its data path addresses and WireGuard keys, called identifiers
// here. If two nodes had the same identifier, other nodes would send one node's packets to the other node, or
// would drop its key. Therefore, among the nodes that are up, the node that reported an identifier first owns
// it.

// addressIdentifier returns the tunnel identifier for a data path address. It returns nil for an address that
// cannot be a tunnel endpoint, such as a loopback address.
func addressIdentifier(a netip.Addr) []string {
	if a = a.Unmap().WithZone(""); !a.IsValid() || a.IsLoopback() || a.IsUnspecified() {
		return nil
	}
	return []string{"data path address " + a.String()}
}

func firstIdentifier(t api.Tunnels) []string {
	a, _ := netip.ParseAddr(t.DataPath) // Other nodes ignore an invalid address, so the error can be ignored.
	return addressIdentifier(a)
}

func keyIdentifiers(w api.WireGuard) (ids []string) {
	for _, key := range w.All() {
		// Normalize the key, because several base64 strings decode to the same key.
		if raw, err := base64.StdEncoding.DecodeString(key); err == nil {
			key = base64.StdEncoding.EncodeToString(raw)
		}
		ids = append(ids, "WireGuard key "+key)
	}
	return ids
}

func identifiersIn(t api.Tunnels) []string {
	return slices.Concat(firstIdentifier(t), addressIdentifier(t.Second.DataPath), keyIdentifiers(t.WireGuard))
}

// identifiers returns the sorted tunnel addresses and keys that a node owns or has reported but not been
// granted. It returns nil for a nil node.
func identifiers(n *api.Node) []string {
	if n == nil {
		return nil
	}
	ids := slices.Concat(addressIdentifier(n.Underlay.Addr), identifiersIn(n.Tunnels()), identifiersIn(n.Conflicts.Reported))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// holds reports whether a node's tunnel addresses and keys are reserved, so that other nodes cannot use them.
// A DOWN node normally loses them, because it may have been replaced by a machine with the same address. In a
// WireGuard network, a DOWN node keeps them, because it needs its address and key to reconnect.
func holds(n *api.Node) bool {
	return n.Status.State == swarm.NodeStateReady || n.Underlay.Addr.IsValid()
}

// reportedAt returns the time at which a node first reported a tunnel address or key, which decides conflicts
// between nodes. It defaults to the node's creation time.
func reportedAt(n *api.Node, id string) time.Time {
	if at, ok := n.Conflicts.Since[id]; ok {
		return at
	}
	return n.CreatedAt
}

// reportTimes returns the new value of a node's Conflicts.Since after the node has reported its tunnel
// addresses and keys.
func reportTimes(n *api.Node, reported api.Tunnels, others func(id string) []*api.Node, now time.Time) map[string]time.Time {
	had, since := identifiers(n), map[string]time.Time{}
	for _, id := range identifiersIn(reported) {
		if slices.Contains(had, id) {
			if at, ok := n.Conflicts.Since[id]; ok {
				since[id] = at
			}
			continue
		}
		for _, o := range others(id) {
			// Make the time later than the other node's time, which may have been recorded by another leader
			// with a different clock.
			since[id] = slices.MaxFunc([]time.Time{since[id], now.UTC(), reportedAt(o, id).Add(time.Nanosecond)}, time.Time.Compare)
		}
	}
	if len(since) == 0 {
		return nil
	}
	return since
}

// holder returns the node that owns a tunnel address or key reported by n. The owner is either n or one of
// the other nodes that report the same identifier.
func holder(id string, n *api.Node, others []*api.Node) *api.Node {
	first := n
	for _, o := range others {
		if holds(o) && cmp.Or(reportedAt(o, id).Compare(reportedAt(first, id)), cmp.Compare(o.ID, first.ID)) < 0 {
			first = o
		}
	}
	return first
}

// setTunnels stores the reported tunnel addresses and keys in node n, except for those that another node
// owns. The status of n must already be set. others returns the other nodes that own or have reported an
// identifier. The result describes what was rejected and why, or is "" if nothing was rejected.
func setTunnels(n *api.Node, reported api.Tunnels, others func(id string) []*api.Node, now time.Time) (conflict string) {
	n.Conflicts.Since = reportTimes(n, reported, others, now)
	refuse := func(ids []string, remedy string) string {
		for _, id := range ids {
			if o := holder(id, n, others(id)); o != n {
				return fmt.Sprintf(`%s is also used by node %s: %s; if that node was replaced, run "shoal node rm --force %s"`,
					id, cmp.Or(o.Description.Hostname, o.ID), remedy, o.ID)
			}
		}
		return ""
	}
	// The advice does not name a host, because the node that reported the address first may be the misconfigured one.
	address := refuse(firstIdentifier(reported), `on the host that has the wrong address, run "shoal swarm leave", and join with the right --data-path-addr`)
	second := refuse(addressIdentifier(reported.Second.DataPath), "change the address on the host where it is wrong")
	key := refuse(keyIdentifiers(reported.WireGuard), "restart one of the two hosts, which gives it a new key")

	t := reported
	n.Conflicts.SharesAddress = address != "" && !n.Underlay.Addr.IsValid()
	if address != "" && n.Underlay.Addr.IsValid() {
		// Clear only the address and keep the WireGuard keys, because other nodes need the keys to carry this
		// node's session.
		t.DataPath = ""
	}
	if second != "" {
		t.Second.DataPath = netip.Addr{}
	}
	switch {
	case key == "":
	case n.Underlay.Addr.IsValid():
		t.WireGuard = n.WireGuard // Keep the node's previous WireGuard keys, because its session depends on them.
	default:
		t.WireGuard = api.WireGuard{Error: key}
	}
	n.Conflicts.Reported = api.Tunnels{}
	if conflict = cmp.Or(address, second, key); conflict != "" {
		n.Conflicts.Reported = reported
	}
	n.DataPath, n.Second = t.DataPath, t.Second
	n.SetWireGuard(t.WireGuard, now)
	if n.Status.State == swarm.NodeStateReady && !n.NoEngine {
		n.Status.Message = conflict
		n.SetReason(api.ReasonConflict)
	}
	return conflict
}

// recheckTunnelConflicts checks a READY node's last reported tunnel addresses and keys for conflicts again. It returns
// the updated node, or nil if nothing changes. Nodes that are not READY are left unchanged, because other
// nodes prefer a node that is up anyway.
func recheckTunnelConflicts(n *api.Node, others func(id string) []*api.Node, now time.Time) (next *api.Node, conflict string) {
	if n == nil || n.Status.State != swarm.NodeStateReady {
		return nil, ""
	}
	next = new(*n) // A shallow copy is enough, because setTunnels does not modify any map or slice.
	conflict = setTunnels(next, cmp.Or(n.Conflicts.Reported, n.Tunnels()), others, now)
	if reflect.DeepEqual(n, next) {
		return nil, ""
	}
	return next, conflict
}

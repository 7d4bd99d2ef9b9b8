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

	"shoal/internal/api"
)

// Peers know a node's tunnels by identifiers: its data path addresses and its WireGuard keys. If two nodes had
// the same, peers would send the packets of one to the other, or drop its key. So of the nodes that are up, the
// one that reported an identifier first has it.

// addressIdentifier returns none for an address at which no tunnel ends.
func addressIdentifier(a netip.Addr) []string {
	if a = a.Unmap().WithZone(""); !a.IsValid() || a.IsLoopback() || a.IsUnspecified() {
		return nil
	}
	return []string{"data path address " + a.String()}
}

func firstIdentifier(t api.Tunnels) []string {
	a, _ := netip.ParseAddr(t.DataPath) // peers ignore an invalid one
	return addressIdentifier(a)
}

func keyIdentifiers(w api.WireGuard) (ids []string) {
	for _, key := range w.All() {
		if raw, err := base64.StdEncoding.DecodeString(key); err == nil { // peers read several texts as the same key
			key = base64.StdEncoding.EncodeToString(raw)
		}
		ids = append(ids, "WireGuard key "+key)
	}
	return ids
}

func identifiersIn(t api.Tunnels) []string {
	return slices.Concat(firstIdentifier(t), addressIdentifier(t.Second.DataPath), keyIdentifiers(t.WireGuard))
}

// identifiers returns those that a node has or waits for, sorted; none if it is nil.
func identifiers(n *api.Node) []string {
	if n == nil {
		return nil
	}
	ids := slices.Concat(addressIdentifier(n.Underlay.Addr), identifiersIn(n.Tunnels()), identifiersIn(n.Conflicts.Reported))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// holds reports whether a node keeps others from its identifiers. One that is DOWN may have been replaced by a
// machine with its address. But in a WireGuard network, it needs its address and key to come back.
func holds(n *api.Node) bool {
	return n.Status.State == swarm.NodeStateReady || n.Underlay.Addr.IsValid()
}

// reportedAt returns since when a node reports an identifier, as far as that decides between nodes.
func reportedAt(n *api.Node, id string) time.Time {
	if at, ok := n.Conflicts.Since[id]; ok {
		return at
	}
	return n.CreatedAt
}

// reportTimes returns a node's Conflicts.Since after a report.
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
			// Later than the other's in any case, which may be by another leader's clock.
			since[id] = slices.MaxFunc([]time.Time{since[id], now.UTC(), reportedAt(o, id).Add(time.Nanosecond)}, time.Time.Compare)
		}
	}
	if len(since) == 0 {
		return nil
	}
	return since
}

// holder returns the node that has an identifier which n reports: n, or one of the others that report it.
func holder(id string, n *api.Node, others []*api.Node) *api.Node {
	first := n
	for _, o := range others {
		if holds(o) && cmp.Or(reportedAt(o, id).Compare(reportedAt(first, id)), cmp.Compare(o.ID, first.ID)) < 0 {
			first = o
		}
	}
	return first
}

// setTunnels stores in n, whose status is set, as much of its report as it may have. others returns the other
// nodes that have an identifier or wait for it. The result says what was refused and why; "" if nothing was.
func setTunnels(n *api.Node, reported api.Tunnels, others func(id string) []*api.Node, now time.Time) (conflict string) {
	n.Conflicts.Since = reportTimes(n, reported, others, now)
	refuse := func(ids []string, remedy string) string {
		for _, id := range ids {
			if o := holder(id, n, others(id)); o != n {
				return fmt.Sprintf(`%s is that of node %s, too: %s; if that node was replaced, run "shoal node rm --force %s"`,
					id, cmp.Or(o.Description.Hostname, o.ID), remedy, o.ID)
			}
		}
		return ""
	}
	// The node that came first may be the one that is wrong.
	address := refuse(firstIdentifier(reported), `on the host where it is wrong, run "shoal swarm leave", and join with the right --data-path-addr`)
	second := refuse(addressIdentifier(reported.Second.DataPath), "change it on the host where it is wrong")
	key := refuse(keyIdentifiers(reported.WireGuard), "restart one of the two hosts, which gives it a new key")

	t := reported
	n.Conflicts.SharesAddress = address != "" && !n.Underlay.Addr.IsValid()
	if address != "" && n.Underlay.Addr.IsValid() {
		t.DataPath = "" // peers need its keys for its session
	}
	if second != "" {
		t.Second.DataPath = netip.Addr{}
	}
	switch {
	case key == "":
	case n.Underlay.Addr.IsValid():
		t.WireGuard = n.WireGuard // its session needs them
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
	}
	return conflict
}

// decideAgain returns a READY node after setTunnels with its last report; nil if that changes nothing. Other
// nodes keep what they have: peers prefer a node that is up.
func decideAgain(n *api.Node, others func(id string) []*api.Node, now time.Time) (next *api.Node, conflict string) {
	if n == nil || n.Status.State != swarm.NodeStateReady {
		return nil, ""
	}
	next = new(*n) // setTunnels writes into no map or slice
	conflict = setTunnels(next, cmp.Or(n.Conflicts.Reported, n.Tunnels()), others, now)
	if reflect.DeepEqual(n, next) {
		return nil, ""
	}
	return next, conflict
}

package orchestrator

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/network/ipam"
)

// leases tracks which IP addresses are in use. A task holds its addresses until it has exited or is deleted.
// A service holds its virtual IPs as long as it needs them. A container attachment holds its address until
// the container leaves the network.
type leases struct {
	log      *zap.Logger
	networks map[string]*api.Network
	pools    map[string]*ipam.Pool // keyed by network ID
	owners   map[string][]lease    // keyed by the ID of the task, service or container attachment
	early    map[string]bool       // networks that have an address in use that is outside all known subnets
	awaited  map[string][]lease    // the fixed addresses that services ask for and do not have, keyed by service ID

	view        *store.View             // provides the ranges that a new subnet must avoid
	uncommitted map[string][]api.Subnet // subnets that were added to a network but are not in the store yet
	spent       map[string]error        // networks that have run out of addresses in this round

	inUse []api.Range // IP ranges that nodes use for other purposes
	stale bool        // nodes may have reported different ranges since inUse was read
}

// lease is an allocated IP address on a network. A task's leases share their memory with the task's
// attachments in the store.
type lease = api.Attachment

func newLeases(log *zap.Logger) *leases {
	return &leases{
		log:      log,
		networks: map[string]*api.Network{}, pools: map[string]*ipam.Pool{}, owners: map[string][]lease{}, early: map[string]bool{},
		view: store.New().View(), uncommitted: map[string][]api.Subnet{}, spent: map[string]error{}, stale: true,
		awaited: map[string][]lease{},
	}
}

// begin starts an allocation round with the current content of the store.
func (l *leases) begin(v *store.View) {
	l.view = v
	clear(l.spent)
	if !l.stale {
		return
	}
	l.stale = false
	if inUse := rangesInUse(v); !slices.Equal(inUse, l.inUse) {
		l.inUse = inUse
		for id := range l.pools {
			l.avoidRanges(id)
		}
	}
}

// avoidRanges keeps a network that can grow from allocating IP addresses that a node uses for other purposes,
// as long as the network has or can get other addresses. Any network avoids the fixed addresses of its services.
func (l *leases) avoidRanges(id string) {
	avoid := fixedRanges(l.networks[id])
	if c := l.view.Cluster(); c != nil {
		for _, r := range api.Avoidable(l.inUse, l.networks[id].GrowthRanges(c.Pools())) {
			if r.Use != api.RangePool {
				avoid = append(avoid, r.Prefix)
			}
		}
	}
	l.pools[id].Avoid(avoid)
}

// taskLeases returns the IP addresses that a task holds. The task keeps them until its node reports that it
// has exited, because until then it may still respond on them.
func taskLeases(t *api.Task) []lease {
	if api.Terminal(t.Status.State) {
		return nil
	}
	return t.Networks
}

// attachmentLeases returns the IP address that a standalone container holds.
func attachmentLeases(g *api.ContainerAttachment) []lease {
	if !g.Addr.IsValid() {
		return nil
	}
	return []lease{{NetworkID: g.NetworkID, Addr: g.Addr}}
}

func vipLeases(s *api.Service) (all []lease) {
	for _, v := range s.Endpoint.VirtualIPs {
		if p, err := netip.ParsePrefix(v.Addr); err == nil {
			all = append(all, lease{NetworkID: v.NetworkID, Addr: p})
		}
	}
	return all
}

// setNetwork adds or updates a network's address pool, and marks the addresses that are already allocated.
func (l *leases) setNetwork(n *api.Network) {
	l.networks[n.ID] = n
	l.pruneSubnets()
	l.fill(n.ID)
}

// fill adds and removes subnets so that a network's pool matches the network. Unchanged subnets keep their
// state, because a new pool would not know which addresses were freed recently.
func (l *leases) fill(id string) {
	n, pool := l.networks[id], l.pools[id]
	if pool == nil {
		pool, _ = ipam.New(n.Spec.Name, nil)
		l.pools[id] = pool
	}
	subnets, changed := slices.Concat(n.Subnets, l.uncommitted[id]), false
	for _, p := range pool.Subnets() {
		if !slices.ContainsFunc(subnets, func(s api.Subnet) bool { return s.Prefix.Masked() == p }) {
			pool.Remove(p)
			changed, l.early[id] = true, true // If the subnet is added again, its allocated addresses must be marked again.
		}
	}
	have := pool.Subnets()
	for _, s := range subnets {
		if slices.Contains(have, s.Prefix.Masked()) {
			continue
		}
		if err := pool.Add(s); err != nil {
			l.log.Error("cannot use a subnet for IP address allocation", zap.String("network", id), zap.Error(err))
		}
		have, changed = append(have, s.Prefix.Masked()), true
	}
	if !changed {
		return
	}
	l.avoidRanges(id)
	if !l.early[id] {
		return // No address in the added subnets is in use.
	}
	delete(l.early, id)
	for _, held := range l.owners {
		for _, a := range held {
			switch {
			case a.NetworkID != id:
			case pool.Contains(a.Addr.Addr()):
				pool.MarkUsed(a.Addr.Addr())
			default:
				l.early[id] = true
			}
		}
	}
}

func (l *leases) removeNetwork(id string) {
	delete(l.networks, id)
	delete(l.pools, id)
	delete(l.uncommitted, id)
	delete(l.early, id)
}

// set replaces the IP addresses that an owner holds. It reports whether any address was released.
func (l *leases) set(owner string, want []lease) (freed bool) {
	held := l.owners[owner]
	if len(held) == 0 && len(want) == 0 {
		return false
	}
	for _, a := range held {
		if !contains(want, a) {
			freed = true
			if pool, ok := l.pools[a.NetworkID]; ok {
				pool.Release(a.Addr.Addr())
			}
		}
	}
	for _, a := range want {
		if contains(held, a) {
			continue
		}
		if pool, ok := l.pools[a.NetworkID]; !ok || !pool.Contains(a.Addr.Addr()) {
			l.early[a.NetworkID] = true
		} else if !pool.MarkUsed(a.Addr.Addr()) {
			l.log.Error("an IP address is allocated twice", zap.String("network", a.NetworkID), zap.Stringer("address", a.Addr.Addr()), zap.String("owner", owner))
		}
	}
	if len(want) == 0 {
		delete(l.owners, owner)
	} else {
		l.owners[owner] = want
	}
	return freed
}

func contains(all []lease, a lease) bool {
	for _, b := range all {
		if a.NetworkID == b.NetworkID && a.Addr.Addr() == b.Addr.Addr() {
			return true
		}
	}
	return false
}

// resume keeps the pools from immediately reusing IP addresses that were freed just before this manager
// became the leader. It estimates where the previous leader stopped allocating from the newest address in
// use.
func (l *leases) resume(v *store.View) {
	newest := map[string]time.Time{}
	note := func(at time.Time, held []lease) {
		for _, a := range held {
			if pool, ok := l.pools[a.NetworkID]; ok && at.After(newest[a.NetworkID]) {
				newest[a.NetworkID] = at
				pool.Resume(a.Addr.Addr())
			}
		}
	}
	for s := range v.Services.All() {
		note(s.CreatedAt, vipLeases(s))
	}
	for t := range v.Tasks.All() {
		note(t.CreatedAt, taskLeases(t))
	}
	for g := range v.ContainerAttachments.All() {
		note(g.CreatedAt, attachmentLeases(g))
	}
}

// attach allocates an IP address for a task on each of its networks. If any allocation fails, it allocates none.
func (l *leases) attach(taskID string, networks []wantedNetwork) (out []api.Attachment, err error) {
	for _, n := range networks {
		a, err := l.next(n.id)
		if err != nil {
			l.release(out)
			return nil, fmt.Errorf("allocate address: %w", err)
		}
		out = append(out, api.Attachment{NetworkID: n.id, Addr: a, Aliases: n.aliases})
	}
	if len(out) > 0 {
		l.owners[taskID] = out
	}
	return out, nil
}

func (l *leases) release(got []lease) {
	for _, g := range got {
		l.pools[g.NetworkID].Release(g.Addr.Addr())
	}
}

// vips returns the virtual IPs of a service. It keeps the existing virtual IPs and allocates new ones on
// networks where the service has none.
func (l *leases) vips(s *api.Service, networks []wantedNetwork) (out []swarm.EndpointVirtualIP, err error) {
	have := map[string]netip.Prefix{}
	for _, a := range vipLeases(s) {
		have[a.NetworkID] = a.Addr
	}
	var got []lease
	for _, n := range networks {
		vip, isNew, err := l.chooseVIP(s, n, have[n.id])
		if err != nil {
			l.release(got)
			return nil, err
		}
		if isNew {
			got = append(got, lease{NetworkID: n.id, Addr: vip})
		}
		out = append(out, swarm.EndpointVirtualIP{NetworkID: n.id, Addr: vip.String()})
	}
	if len(got) > 0 {
		l.owners[s.ID] = append(vipLeases(s), got...)
	}
	return out, nil
}

// next allocates an IP address on a network. If all addresses are in use, it adds a subnet to the network.
func (l *leases) next(networkID string) (netip.Prefix, error) {
	pool, ok := l.pools[networkID]
	if !ok {
		return netip.Prefix{}, fmt.Errorf("network %s does not exist", networkID)
	}
	a, err := pool.Next()
	if !errdefs.IsResourceExhausted(err) {
		return a, err
	}
	if err := l.addSubnet(networkID, err); err != nil {
		if a, avoided := pool.NextAvoided(); avoided == nil {
			return a, nil // An address from an avoided range is better than no address.
		}
		return netip.Prefix{}, err
	}
	return pool.Next()
}

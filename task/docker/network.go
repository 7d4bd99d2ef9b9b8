package docker

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// suffixLen is the number of characters of a network's ID that are appended to its name if the engine already
// has another network with that name.
const suffixLen = 8

// Networks keeps the cluster's networks on the engine.
type Networks struct {
	conn               *Connection
	driver, ipamDriver string
	// mu serializes changes, because looking up a network and creating it are two separate API calls.
	mu sync.Mutex
}

// ensureNetworks makes sure that the engine has the networks of a task, and returns
// their names on the engine by network ID.
func (nw *Networks) ensureNetworks(ctx context.Context, c *client.Client, s *api.NodeState, a *api.Assignment) (map[string]string, error) {
	names := map[string]string{}
	nodeLocal := api.NodeLocalNetworks(&a.Revision.Spec.TaskTemplate, s.Network)
	if len(a.Task.Networks)+len(nodeLocal) == 0 {
		return names, nil
	}
	nw.mu.Lock()
	defer nw.mu.Unlock()
	have, err := c.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return nil, translateError(err)
	}
	ensure := func(n *api.Network, ipv6 bool, addrs ...netip.Addr) error {
		name, err := nw.ensureNetwork(ctx, c, s, n, have, ipv6, addrs...)
		if err != nil {
			return fmt.Errorf("network %s: %w", n.Spec.Name, translateError(err))
		}
		names[n.ID] = name
		return nil
	}
	for _, at := range a.Task.Networks {
		n := s.Networks[at.NetworkID]
		if n == nil {
			return nil, &engineError{text: "network " + at.NetworkID + " is not known to this node", kind: errdefs.ErrNotFound}
		}
		if err := ensure(n, at.IPv6(n).IsValid(), at.Addr.Addr()); err != nil {
			return nil, err
		}
	}
	for _, n := range nodeLocal {
		if err := ensure(n, false); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// ensureNetwork finds the Docker network for a cluster network by its label, or creates it, and returns its
// name. If an unrelated Docker network has the same name, that network is left alone and the new network gets
// a unique name. A Docker network whose subnets do not contain the given IP addresses is recreated. A variant
// with IPv6 and a variant without IPv6 may exist side by side, because a Docker network cannot be changed
// while containers are attached.
func (nw *Networks) ensureNetwork(
	ctx context.Context,
	c *client.Client,
	s *api.NodeState,
	n *api.Network,
	have []network.Summary,
	ipv6 bool,
	addrs ...netip.Addr,
) (string, error) {
	used := map[string]bool{}
	for _, h := range have {
		if h.Labels[labelNetwork] == n.ID && (n.NodeLocal() || h.EnableIPv6 == ipv6) {
			if subnetsContain(h, addrs) {
				return h.Name, nil
			}
			err := translateError(c.NetworkRemove(ctx, h.ID))
			if errdefs.IsPermissionDenied(err) || errdefs.IsConflict(err) {
				return "", errOutsideSubnets
			}
			if err != nil && !errdefs.IsNotFound(err) {
				return "", err
			}
			continue
		}
		used[h.Name] = true
	}
	name := n.Spec.Name
	for i := 1; used[name]; i++ {
		name = n.Spec.Name + "-" + n.ID[:min(suffixLen, len(n.ID))]
		if i > 1 {
			name += fmt.Sprint("-", i)
		}
	}
	opts := nw.overlayOptions(s, n, ipv6)
	if n.NodeLocal() {
		var err error
		if opts, err = nw.nodeLocalOptions(ctx, c, n); err != nil {
			return "", err
		}
	}
	if opts.Labels == nil {
		opts.Labels = map[string]string{}
	}
	opts.Labels[labelNetwork], opts.Labels[labelCluster] = n.ID, s.ClusterID
	_, err := c.NetworkCreate(ctx, name, opts)
	if !errdefs.IsConflict(err) {
		return name, err
	}
	// A network with the same name was created after the networks were listed.
	have, lerr := c.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("label", labelNetwork+"="+n.ID))})
	if lerr == nil {
		for _, h := range have {
			if n.NodeLocal() || h.EnableIPv6 == ipv6 {
				return h.Name, nil
			}
		}
	}
	return "", err
}

// overlayOptions returns the options for creating a cluster network in the Docker Engine with shoal's network driver.
func (nw *Networks) overlayOptions(s *api.NodeState, n *api.Network, ipv6 bool) network.CreateOptions {
	opts := network.CreateOptions{
		Driver:  nw.driver,
		Options: networkOptions(n),
		IPAM:    &network.IPAM{Driver: nw.ipamDriver, Options: map[string]string{labelNetwork: n.ID}},
	}
	opts.Options[optionAdvertisements] = "0"
	for _, p := range ranges(s, n) {
		opts.IPAM.Config = append(opts.IPAM.Config, network.IPAMConfig{Subnet: p.String()})
	}
	if ipv6 {
		opts.EnableIPv6 = new(true)
		opts.IPAM.Config = append(opts.IPAM.Config, network.IPAMConfig{Subnet: n.RoutedIPv6().Masked().String()})
	}
	return opts
}

// errOutsideSubnets means that an IP address is in a subnet that was added to a cluster network after the
// local Docker network was created.
var errOutsideSubnets = &engineError{
	text: "this node's Docker engine created the network before subnets were added, and does not accept addresses from the new " +
		"subnets; the network is recreated when no container on this node uses it",
	kind: errdefs.ErrConflict,
}

// ranges returns the subnets with which the Docker network for a cluster network is created. The engine
// cannot change subnets later, so a network that may grow is created with the whole ranges into which it can
// grow. This works because the managers allocate the IP addresses, and shoal's network driver knows the real
// subnets.
func ranges(s *api.NodeState, n *api.Network) []netip.Prefix {
	if grounds := n.GrowthRanges(s.AddrPools); len(grounds) > 0 {
		return grounds
	}
	var out []netip.Prefix
	for _, sub := range n.Subnets {
		out = append(out, sub.Prefix)
	}
	return out
}

// subnetsContain reports whether the subnets of a Docker network contain all the given IP addresses.
func subnetsContain(h network.Summary, addrs []netip.Addr) bool {
	for _, a := range addrs {
		if !slices.ContainsFunc(h.IPAM.Config, func(c network.IPAMConfig) bool {
			p, err := netip.ParsePrefix(c.Subnet)
			return err == nil && p.Contains(a)
		}) {
			return false
		}
	}
	return true
}

// optionMTU is the only option of a network that shoal's driver accepts from users.
const optionMTU = "com.docker.network.driver.mtu"

// optionAdvertisements is how often engines from version 28 on announce a new container's addresses to its neighbors.
// The only neighbor is the host, which has permanent entries, so announcements would only delay the start.
const optionAdvertisements = "com.docker.network.advertise_addr_nmsgs"

// optionInternal tells shoal's network driver that a network has no default route. The driver's code explains
// why the engine's own "internal" setting is not used.
const optionInternal = "com.shoal.network.internal"

// optionEncrypted tells shoal's network driver that a network is encrypted and therefore needs a smaller MTU.
const optionEncrypted = "com.shoal.network.encrypted"

// networkOptions returns the driver's options: the network's ID, and the user's
// settings.
func networkOptions(n *api.Network) map[string]string {
	opts := map[string]string{labelNetwork: n.ID}
	if n.Spec.Internal {
		opts[optionInternal] = "true"
	}
	if d := n.Spec.DriverConfiguration; d != nil && d.Options[optionMTU] != "" {
		opts[optionMTU] = d.Options[optionMTU]
	}
	if n.Encrypted() {
		opts[optionEncrypted] = "true"
	}
	return opts
}

// NamesAt returns the DNS names of the standalone container with the given IP address on a network: its name,
// its aliases and its short ID. It returns no names for unused addresses, or for tasks, which are resolved
// through their service.
func (nw *Networks) NamesAt(ctx context.Context, networkID string, addr netip.Addr) ([]string, error) {
	c, err := nw.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	have, err := c.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("label", labelNetwork+"="+networkID))})
	if err != nil || len(have) == 0 {
		return nil, translateError(err)
	}
	for _, h := range have {
		if names, err := namesOn(ctx, c, h, addr); err != nil || len(names) > 0 {
			return names, err
		}
	}
	return nil, nil
}

// namesOn returns the DNS names of the standalone container with the given IP address on one Docker network.
// See NamesAt.
func namesOn(ctx context.Context, c *client.Client, n network.Summary, addr netip.Addr) ([]string, error) {
	all, err := c.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("network", n.ID))})
	if err != nil {
		return nil, translateError(err)
	}
	for _, ct := range all {
		if ct.NetworkSettings == nil || ct.Labels[labelTaskID] != "" {
			continue
		}
		if at := ct.NetworkSettings.Networks[n.Name]; at == nil || at.IPAddress != addr.String() {
			continue
		}
		in, err := c.ContainerInspect(ctx, ct.ID)
		if err != nil || in.NetworkSettings == nil || in.NetworkSettings.Networks[n.Name] == nil {
			return nil, translateError(err)
		}
		return namesOf(strings.TrimPrefix(in.Name, "/"), in.ID, in.NetworkSettings.Networks[n.Name]), nil
	}
	return nil, nil
}

// shortID is the length of an abbreviated container ID, as shown by "docker ps".
const shortID = 12

// namesOf returns a container's name, network aliases and short ID, without duplicates and with the name first.
func namesOf(name, id string, at *network.EndpointSettings) []string {
	out := []string{name}
	for _, n := range slices.Concat(at.Aliases, at.DNSNames, []string{id[:min(shortID, len(id))]}) {
		if !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	return out
}

// SyncNetworks implements task.Executor.
func (e *Executor) SyncNetworks(ctx context.Context, state func() *api.NodeState) (inUse bool, err error) {
	e.probes.sockets.useState(state)
	return e.networks.sync(ctx, state)
}

// sync removes networks first, so that a network that was removed and created again gets its name back.
func (nw *Networks) sync(ctx context.Context, state func() *api.NodeState) (inUse bool, err error) {
	c, err := nw.conn.engine(ctx)
	if err != nil {
		return false, err
	}
	nw.mu.Lock()
	defer nw.mu.Unlock()
	s := state()
	have, err := c.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return false, translateError(err)
	}
	stays := make([]network.Summary, 0, len(have))
	var errs []error
	for _, h := range have {
		if !isTemporaryNetwork(&h) && (h.Labels[labelCluster] != s.ClusterID || isUsed(s, &h)) {
			stays = append(stays, h)
			inUse = inUse || isOutdated(s, &h)
			continue
		}
		switch err := translateError(c.NetworkRemove(ctx, h.ID)); {
		case err == nil, errdefs.IsNotFound(err):
			continue
		case errdefs.IsPermissionDenied(err), errdefs.IsConflict(err):
			inUse = true // The engine refuses to remove a network while a container is attached.
		default:
			errs = append(errs, fmt.Errorf("remove network %s: %w", h.Name, err))
		}
		stays = append(stays, h)
	}
	for _, n := range s.Networks {
		if !n.Spec.Attachable {
			continue
		}
		var addrs []netip.Addr
		for _, sub := range n.Subnets {
			addrs = append(addrs, sub.Prefix.Addr())
		}
		if _, err := nw.ensureNetwork(ctx, c, s, n, stays, n.Dual(s.Node), addrs...); errors.Is(err, errOutsideSubnets) {
			inUse = true
		} else if err != nil {
			errs = append(errs, fmt.Errorf("network %s: %w", n.Spec.Name, translateError(err)))
		}
	}
	return inUse, errors.Join(errs...)
}

// isOutdated reports whether IPv6 was enabled or disabled on a cluster network after the corresponding Docker
// network was created.
func isOutdated(s *api.NodeState, h *network.Summary) bool {
	n := s.Networks[h.Labels[labelNetwork]]
	return n != nil && !n.NodeLocal() && h.EnableIPv6 != n.Dual(s.Node)
}

// isUsed reports whether this node still needs a Docker network. A Docker network with an outdated IPv6
// setting is needed only while active tasks that were assigned before the change use it.
func isUsed(s *api.NodeState, h *network.Summary) bool {
	n := s.Networks[h.Labels[labelNetwork]]
	if !isOutdated(s, h) {
		return n != nil
	}
	for _, a := range s.Tasks {
		if !api.Terminal(a.Task.Status.State) && !api.Terminal(a.Task.DesiredState) && slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool {
			return at.NetworkID == n.ID && at.IPv6(n).IsValid() == h.EnableIPv6
		}) {
			return true
		}
	}
	return false
}

// clusterFilter returns a label filter for the Docker objects of a cluster. An empty clusterID matches the
// objects of any cluster.
func clusterFilter(clusterID string) filters.Args {
	if clusterID == "" {
		return filters.NewArgs(filters.Arg("label", labelCluster))
	}
	return filters.NewArgs(filters.Arg("label", labelCluster+"="+clusterID))
}

// bridgeOption is the engine's option for the name of a network's bridge.
const bridgeOption = "com.docker.network.bridge.name"

// Bridges returns the bridge interface names that are set explicitly in the options of the engine's bridge networks.
func (nw *Networks) Bridges(ctx context.Context) ([]string, error) {
	c, err := nw.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	have, err := c.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("driver", "bridge"))})
	if err != nil {
		return nil, translateError(err)
	}
	var names []string
	for _, n := range have {
		if name := n.Options[bridgeOption]; name != "" {
			names = append(names, name)
		}
	}
	return names, nil
}

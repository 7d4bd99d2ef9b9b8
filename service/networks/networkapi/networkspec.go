package networkapi

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	defaultIPAM = "default"
	optionMTU   = "com.docker.network.driver.mtu"
)

// ClusterNetwork reports whether a create request is for a cluster network. All other networks are handled by
// the local container engine.
func ClusterNetwork(req network.CreateRequest) bool {
	return req.Driver == api.OverlayDriver || req.Scope == scopeSwarm || req.Ingress
}

// NetworkSpec converts a network create request to the spec that is stored. It returns an error for
// unsupported fields.
func NetworkSpec(req network.CreateRequest) (swarm.NetworkSpec, error) {
	var none swarm.NetworkSpec
	switch {
	case predefined(req.Name):
		return none, errdefs.ErrPermissionDenied.WithMessage(req.Name + " is a pre-defined network and cannot be created")
	case req.Name == "":
		return none, control.Invalid("network name cannot be empty")
	case !control.ServiceName.MatchString(req.Name):
		return none, control.BadName(req.Name)
	case len(req.Name) > control.MaxNameLen:
		return none, control.LongName(req.Name)
	}
	if req.IPAM == nil {
		req.IPAM = &network.IPAM{}
	}
	if cmp.Or(req.Driver, api.OverlayDriver) != api.OverlayDriver {
		return nodeLocalSpec(req)
	}
	return overlaySpec(req)
}

func overlaySpec(req network.CreateRequest) (swarm.NetworkSpec, error) {
	var none swarm.NetworkSpec
	ipam := req.IPAM
	switch {
	case !control.OneOf(req.Scope, "", scopeSwarm, "global"):
		return none, control.Invalid("invalid scope %q: overlay networks have scope %s", req.Scope, scopeSwarm)
	case req.ConfigOnly:
		return none, control.Invalid("a configuration only network cannot be an overlay network: omit --config-only")
	case req.ConfigFrom != nil && req.ConfigFrom.Network != "":
		return none, control.Unsupported("overlay networks that use the configuration of another network (--config-from) are")
	case req.EnableIPv4 != nil && !*req.EnableIPv4:
		return none, control.Invalid("IPv4 cannot be disabled in a Swarm scoped network: omit --ipv4=false")
	case req.Ingress && req.Attachable:
		return none, control.Invalid("ingress network cannot be attachable")
	case req.Ingress && req.Internal:
		return none, control.Invalid("ingress network cannot be internal: it carries the traffic of published ports")
	case !control.OneOf(ipam.Driver, "", defaultIPAM):
		return none, control.Unsupported("IPAM driver %s for overlay networks (only "+defaultIPAM+") is", ipam.Driver)
	case len(ipam.Options) > 0:
		return none, control.Unsupported("IPAM option %s is", first(ipam.Options))
	}
	if err := driverOptions(req); err != nil {
		return none, err
	}
	if _, err := WantedIPv6(ipam); err != nil {
		return none, err
	}
	spec := commonSpec(req)
	spec.Ingress = req.Ingress
	return spec, nil
}

// commonSpec converts the request fields that all kinds of networks have in common to a network spec.
func commonSpec(req network.CreateRequest) swarm.NetworkSpec {
	spec := swarm.NetworkSpec{
		Annotations:         swarm.Annotations{Name: req.Name, Labels: maps.Clone(req.Labels)},
		DriverConfiguration: &swarm.Driver{Name: cmp.Or(req.Driver, api.OverlayDriver), Options: maps.Clone(req.Options)},
		Internal:            req.Internal,
		Attachable:          req.Attachable,
		IPAMOptions:         &swarm.IPAMOptions{Driver: swarm.Driver{Name: cmp.Or(req.IPAM.Driver, defaultIPAM), Options: maps.Clone(req.IPAM.Options)}},
		Scope:               scopeSwarm,
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	for _, c := range req.IPAM.Config {
		spec.IPAMOptions.Configs = append(spec.IPAMOptions.Configs, swarm.IPAMConfig{Subnet: c.Subnet, Range: c.IPRange, Gateway: c.Gateway})
	}
	return spec
}

// driverOptions validates the network driver options that have an effect. Other options are only stored, as
// in Swarm; see UnusedOptions.
func driverOptions(req network.CreateRequest) error {
	for _, name := range slices.Sorted(maps.Keys(req.Options)) {
		switch value := req.Options[name]; name {
		case optionMTU:
			if mtu, err := strconv.Atoi(value); err != nil || mtu < minMTU || mtu > maxMTU {
				return control.Invalid("option %s: %q is not an MTU between %d and %d", name, value, minMTU, maxMTU)
			}
		}
	}
	return nil
}

// UnusedOptions returns the driver options of a request that have no effect.
func UnusedOptions(req network.CreateRequest) (names []string) {
	if cmp.Or(req.Driver, api.OverlayDriver) != api.OverlayDriver {
		return nil // The container engine's own network driver interprets the options.
	}
	for _, name := range slices.Sorted(maps.Keys(req.Options)) {
		if name != optionMTU && name != api.OptionEncrypted {
			names = append(names, name)
		}
	}
	return names
}

const (
	minMTU = 576   // every IPv4 host accepts packets of this size
	maxMTU = 65535 // the maximum size of an IPv4 packet
)

// WantedSubnets returns the IPv4 subnets in a network create request, each with a gateway.
func WantedSubnets(in *network.IPAM) ([]api.Subnet, error) {
	if in == nil {
		return nil, nil
	}
	// Clients send an empty config to mean that no subnet is requested.
	configs := slices.DeleteFunc(slices.Clone(in.Config), func(c network.IPAMConfig) bool {
		return c.Subnet == "" && c.IPRange == "" && c.Gateway == "" && len(c.AuxAddress) == 0
	})
	if err := network.ValidateIPAM(&network.IPAM{Config: configs}, true); err != nil {
		return nil, control.Invalid("%v", err)
	}
	var all []api.Subnet
	for _, c := range configs {
		s := api.Subnet{Prefix: netip.MustParsePrefix(c.Subnet)} // ValidateIPAM has already checked the subnet.
		switch {
		case !s.Prefix.Addr().Is4():
			continue // WantedIPv6 handles IPv6 subnets.
		case ReservedReason(s.Prefix) != "":
			return nil, control.Invalid("subnet %s: %s", c.Subnet, ReservedReason(s.Prefix))
		case s.Prefix.Bits() > maxUserSubnet:
			return nil, control.Invalid("subnet %s is too small: the prefix length must be at most /%d, which leaves room for a "+
				"gateway and one address", c.Subnet, maxUserSubnet)
		}
		for _, o := range all {
			if o.Prefix.Overlaps(s.Prefix) {
				return nil, control.Invalid("subnets %s and %s overlap", o.Prefix, s.Prefix)
			}
		}
		if c.IPRange != "" {
			s.Range = netip.MustParsePrefix(c.IPRange)
		}
		s.Gateway = s.Prefix.Addr().Next()
		if c.Gateway != "" {
			s.Gateway = netip.MustParseAddr(c.Gateway)
		}
		if s.Gateway == s.Prefix.Masked().Addr() {
			return nil, control.Invalid("gateway %s is the network address of subnet %s: specify another gateway, or omit it", c.Gateway, c.Subnet)
		}
		for name, a := range c.AuxAddress {
			if s.Aux == nil {
				s.Aux = map[string]netip.Addr{}
			}
			s.Aux[name] = netip.MustParseAddr(a)
		}
		all = append(all, s)
	}
	return all, nil
}

// reservedIPv4Ranges lists the reserved IPv4 ranges that cannot contain container addresses.
var reservedIPv4Ranges = []struct {
	prefix netip.Prefix
	why    string
}{
	{netip.MustParsePrefix("0.0.0.0/8"), "is reserved for \"this host\""},
	{netip.MustParsePrefix("127.0.0.0/8"), "is the loopback range of each host"},
	{netip.MustParsePrefix("169.254.0.0/16"), "is link-local and contains the DNS server for containers"},
	{netip.MustParsePrefix("224.0.0.0/4"), "is for multicast"},
	{netip.MustParsePrefix("240.0.0.0/4"), "is reserved"},
}

// ReservedReason explains why a subnet cannot be used for a network because it overlaps a reserved range. It
// returns "" if the subnet can be used.
func ReservedReason(p netip.Prefix) string {
	for _, s := range reservedIPv4Ranges {
		if s.prefix.Overlaps(p) {
			return fmt.Sprintf("%s %s: choose private addresses, for example from 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16", s.prefix, s.why)
		}
	}
	return ""
}

// maxUserSubnet is the longest prefix length that a user may choose for a subnet. It leaves room for a
// gateway and one address.
const maxUserSubnet = 30

// predefined reports whether name is one of the predefined networks that every container engine has.
func predefined(name string) bool { return control.OneOf(name, "bridge", "host", "none", "default") }

// first returns the smallest key of a map, so that error messages are deterministic.
func first[V any](m map[string]V) string { return slices.Min(slices.Collect(maps.Keys(m))) }

// scopeSwarm is Docker's name for the scope of cluster-wide networks.
const scopeSwarm = "swarm"

// Resource converts a network to the Docker Engine API type.
func Resource(n *api.Network) network.Inspect {
	if n.NodeLocal() {
		return nodeLocalResource(n)
	}
	out := resourceOf(n)
	out.Options[vniOption] = fmt.Sprint(n.VNI)
	for _, s := range n.Subnets {
		c := network.IPAMConfig{Subnet: s.Prefix.String()}
		if s.Range.IsValid() {
			c.IPRange = s.Range.String()
		}
		if s.Gateway.IsValid() {
			c.Gateway = s.Gateway.String()
		}
		for name, a := range s.Aux {
			if c.AuxAddress == nil {
				c.AuxAddress = map[string]string{}
			}
			c.AuxAddress[name] = a.String()
		}
		out.IPAM.Config = append(out.IPAM.Config, c)
	}
	out.EnableIPv6 = n.IPv6.IsValid()
	for _, c := range ipv6Configs(n) {
		out.IPAM.Config = append(out.IPAM.Config, network.IPAMConfig{Subnet: c.Subnet, IPRange: c.Range, Gateway: c.Gateway})
	}
	return out
}

// resourceOf converts the fields that all kinds of networks have in common to the Docker Engine API type.
func resourceOf(n *api.Network) network.Inspect {
	out := network.Inspect{
		Name: n.Spec.Name, ID: n.ID, Created: n.CreatedAt, Scope: scopeSwarm, Driver: n.Driver(), EnableIPv4: true,
		IPAM:     network.IPAM{Driver: defaultIPAM, Config: []network.IPAMConfig{}},
		Internal: n.Spec.Internal, Attachable: n.Spec.Attachable, Ingress: n.Spec.Ingress,
		Options: map[string]string{}, Labels: n.Spec.Labels,
	}
	if d := n.Spec.DriverConfiguration; d != nil {
		maps.Copy(out.Options, d.Options)
	}
	return out
}

// checkNetworkLabel validates the api.AllowFromLabel of a new network.
func checkNetworkLabel(spec *swarm.NetworkSpec) error {
	label, has := spec.Labels[api.AllowFromLabel]
	if !has {
		return nil
	}
	if _, err := api.ParseAllowFrom(label); err != nil {
		return control.Invalid("label %s=%s: must be a list of services and stacks, such as web,stack:monitoring, or the word none or any", api.AllowFromLabel, label)
	}
	if n := (&api.Network{Spec: *spec}); n.NodeLocal() {
		return control.Invalid(
			"label %s: only networks with driver %s can restrict which clients may connect, but the driver is %s",
			api.AllowFromLabel,
			api.OverlayDriver,
			n.Driver(),
		)
	}
	return nil
}

const (
	// IngressVNI is the first VXLAN ID that Swarm assigns. Lower IDs are left to the administrator.
	IngressVNI = 4096
)

// vniOption is the driver option in which Docker's overlay driver reports a network's VXLAN ID.
const vniOption = "com.docker.network.driver.overlay.vxlanid_list"

// DockerNetwork converts a network to the Swarm API type that appears in the network attachments of tasks.
func DockerNetwork(n *api.Network) swarm.Network {
	out := swarm.Network{ID: n.ID, Meta: n.Docker(), Spec: n.VisibleSpec()}
	if n.NodeLocal() { // The remaining details of a node-local network are known only to the nodes.
		out.DriverState, out.IPAMOptions = swarm.Driver{Name: n.Driver()}, &swarm.IPAMOptions{}
		return out
	}
	if d := n.Spec.DriverConfiguration; d != nil {
		out.DriverState = swarm.Driver{Name: d.Name, Options: map[string]string{vniOption: strconv.FormatUint(uint64(n.VNI), 10)}}
		for k, v := range d.Options {
			out.DriverState.Options[k] = v
		}
	}
	ipam := &swarm.IPAMOptions{Driver: swarm.Driver{Name: "default"}}
	for _, s := range n.Subnets {
		config := swarm.IPAMConfig{Subnet: s.Prefix.String()}
		if s.Gateway.IsValid() {
			config.Gateway = s.Gateway.String()
		}
		if s.Range.IsValid() {
			config.Range = s.Range.String()
		}
		ipam.Configs = append(ipam.Configs, config)
	}
	ipam.Configs = append(ipam.Configs, ipv6Configs(n)...)
	out.IPAMOptions = ipam
	return out
}

// PredefinedResource converts a predefined network to the Docker Engine API type.
func PredefinedResource(n *api.Network) network.Inspect {
	return network.Inspect{
		Name: n.Spec.Name, ID: n.ID, Scope: scopeSwarm, Driver: n.Spec.Name, EnableIPv4: true,
		IPAM:    network.IPAM{Driver: defaultIPAM, Config: []network.IPAMConfig{}},
		Options: map[string]string{}, Labels: n.Spec.Labels,
	}
}

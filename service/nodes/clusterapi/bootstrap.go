package clusterapi

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// Defaults of a new cluster, as in Swarm.
const (
	defaultSubnetSize   = 24
	defaultDataPathPort = 4789
	// defaultSnapshotInterval is the number of raft entries between snapshots.
	defaultSnapshotInterval = 10000
	minDataPathPort         = 1024
	maxDataPathPort         = 49151
	// maxSubnetSize is the longest allowed subnet prefix. It leaves a network enough addresses for a gateway,
	// a virtual IP and a few tasks.
	maxSubnetSize = 29
)

// defaultImageGC is the disk usage above which the nodes of a new cluster remove unused images. It is stored as a
// label, so that upgraded and restored clusters keep their own setting.
const defaultImageGC = "85%"

// BootstrapConfig describes a new cluster. It holds the init request that the first node received, and
// information about that node.
type BootstrapConfig struct {
	Request     swarm.InitRequest
	ClusterID   string
	NodeID      string
	IngressID   string // the ID of the ingress network
	RootCA      api.RootCA
	Key         string // ID of the public key in the first node's certificate
	JoinTokens  swarm.JoinTokens
	UnlockKey   string // used only if autolock is enabled for the managers
	Description swarm.NodeDescription
	Addr        string           // host:port of the node's TLS port
	DataPath    string           // the IP address at which overlay tunnels to the node terminate
	Ranges      []api.Range      // IP ranges that the node already uses for other purposes
	IPv6        bool             // true if containers can have IPv6 addresses
	Underlay    api.Underlay     // the cluster's WireGuard network, as returned by NewUnderlay
	Endpoints   []netip.AddrPort // the node's addresses outside the WireGuard network, if Underlay is enabled
}

// InitialObjects are the first objects of a new cluster.
type InitialObjects struct {
	Cluster *api.Cluster
	Ingress *api.Network
	Node    *api.Node
}

// Objects returns the objects of the new cluster, which are written to the store in one transaction.
func (f *InitialObjects) Objects() []api.Object {
	return []api.Object{f.Cluster, f.Ingress, f.Node, api.CurrentDataVersion()}
}

// Bootstrap returns the first objects of a new cluster, or an error if the request is
// invalid.
func Bootstrap(f BootstrapConfig) (*InitialObjects, error) {
	req := f.Request
	spec, err := bootstrapSpec(req)
	if err != nil {
		return nil, err
	}
	pool6, err := f.ipv6Pool()
	if err != nil {
		return nil, err
	}
	pools, subnet, err := initialSubnet(f)
	if err != nil {
		return nil, err
	}
	port := req.DataPathPort
	if port == 0 {
		port = defaultDataPathPort
	}
	if port < minDataPathPort || port > maxDataPathPort {
		return nil, control.Invalid("data path port %d is not in the valid range (%d-%d)", port, minDataPathPort, maxDataPathPort)
	}
	availability := req.Availability
	if err := normalizeAvailability(&availability); err != nil {
		return nil, err
	}
	var place api.NodeUnderlay
	if f.Underlay.On() {
		if err := cmp.Or(checkUnderlay(f.Underlay, pools, port), checkWireGuardLabel(f.Underlay, spec.Labels)); err != nil {
			return nil, err
		}
		place = api.NodeUnderlay{Addr: FirstUnderlayAddr(f.Underlay), Endpoints: f.Underlay.UsableEndpoints(f.Endpoints)}
	}
	first := &InitialObjects{
		Cluster: &api.Cluster{
			Meta:            api.Meta{ID: f.ClusterID},
			Spec:            spec,
			RootCA:          f.RootCA,
			JoinTokens:      f.JoinTokens,
			DefaultAddrPool: poolNames(pools),
			ChosenAddrPool:  len(f.chosenPools()) > 0,
			SubnetSize:      uint32(subnet.Bits()),
			DataPathPort:    port,
			Underlay:        f.Underlay,
			LastNodeAddr:    place.Addr,
			TraefikLabels:   true,
			PrivateSource:   new(false),
			VolumeHomes:     true,
			AuditLog:        true,
			Lock:            bootstrapLock(spec.EncryptionConfig.AutoLockManagers, f.UnlockKey),

			OptionalIPv6Pool:      pool6,
			ProtectsPublicTraffic: true,
		},
		Ingress: ingressNetwork(f.IngressID, subnet, pool6),
		Node: &api.Node{
			Meta: api.Meta{ID: f.NodeID},
			Spec: swarm.NodeSpec{
				Annotations:  swarm.Annotations{Labels: map[string]string{}},
				Role:         swarm.NodeRoleManager,
				Availability: availability,
			},
			Role:        swarm.NodeRoleManager,
			Description: f.Description,
			Status:      swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: hostOf(f.Addr)},
			Addr:        f.Addr,
			DataPath:    f.DataPath,
			Underlay:    place,
			Ranges:      f.Ranges,
			Features:    f.features(),
			Keys:        []string{f.Key},
		},
	}
	networks, nodes := slices.Values([]*api.Network{first.Ingress}), slices.Values([]*api.Node{first.Node})
	if err := checkPrivateSourceIsFree(first.Cluster, networks, nodes); err != nil {
		return nil, err
	}
	return first, nil
}

// features returns the features that the first node supports. They are known here because that node is
// running this binary.
func (f BootstrapConfig) features() []api.Feature {
	all := api.Features()
	if f.IPv6 {
		all = append(all, api.FeatureIPv6)
	}
	return all
}

// bootstrapSpec returns the cluster spec for an init request. Fields that the request does not set get Docker
// Swarm's defaults.
func bootstrapSpec(req swarm.InitRequest) (swarm.Spec, error) {
	s := swarm.Spec{
		Annotations:   swarm.Annotations{Name: clusterName, Labels: map[string]string{api.ImageGCLabel: defaultImageGC}},
		Orchestration: swarm.OrchestrationConfig{TaskHistoryRetentionLimit: new(int64(5))},
		Raft: swarm.RaftConfig{
			SnapshotInterval:           defaultSnapshotInterval,
			KeepOldSnapshots:           new(uint64(0)),
			LogEntriesForSlowFollowers: 500,
			ElectionTick:               electionTick,
			HeartbeatTick:              heartbeatTick,
		},
		Dispatcher: swarm.DispatcherConfig{HeartbeatPeriod: defaultHeartbeat},
		CAConfig:   swarm.CAConfig{NodeCertExpiry: ca.DefaultNodeValidity},
	}
	mergeSpec(&s, req)
	// The signing certificate and key are kept in BootstrapConfig.RootCA instead of the spec.
	s.CAConfig.SigningCACert, s.CAConfig.SigningCAKey = "", ""
	err := validateCluster(&s)
	return s, err
}

// mergeSpec copies into s the fields that an init request sets.
func mergeSpec(s *swarm.Spec, req swarm.InitRequest) {
	in := req.Spec
	merge(&s.Name, in.Name)
	if len(in.Labels) > 0 {
		// Merge the labels instead of replacing them. Labels hold the cluster's settings, and
		// --force-new-cluster must keep the settings that the request does not mention.
		labels := map[string]string{}
		maps.Copy(labels, s.Labels)
		maps.Copy(labels, in.Labels)
		s.Labels = labels
	}
	if in.Orchestration.TaskHistoryRetentionLimit != nil {
		s.Orchestration = in.Orchestration
	}
	merge(&s.Raft.SnapshotInterval, in.Raft.SnapshotInterval)
	if in.Raft.KeepOldSnapshots != nil {
		s.Raft.KeepOldSnapshots = in.Raft.KeepOldSnapshots
	}
	merge(&s.Raft.LogEntriesForSlowFollowers, in.Raft.LogEntriesForSlowFollowers)
	merge(&s.Raft.ElectionTick, in.Raft.ElectionTick)
	merge(&s.Raft.HeartbeatTick, in.Raft.HeartbeatTick)
	merge(&s.Dispatcher.HeartbeatPeriod, in.Dispatcher.HeartbeatPeriod)
	merge(&s.CAConfig.NodeCertExpiry, in.CAConfig.NodeCertExpiry)
	merge(&s.CAConfig.SigningCACert, in.CAConfig.SigningCACert)
	merge(&s.CAConfig.SigningCAKey, in.CAConfig.SigningCAKey)
	merge(&s.CAConfig.ForceRotate, in.CAConfig.ForceRotate)
	if len(in.CAConfig.ExternalCAs) > 0 {
		s.CAConfig.ExternalCAs = in.CAConfig.ExternalCAs
	}
	if in.TaskDefaults.LogDriver != nil {
		s.TaskDefaults = in.TaskDefaults
	}
	if in.EncryptionConfig.AutoLockManagers || req.AutoLockManagers {
		s.EncryptionConfig.AutoLockManagers = true
	}
}

func merge[T comparable](into *T, value T) {
	var zero T
	if value != zero {
		*into = value
	}
}

// addressPools validates the pools that subnets of networks are allocated from.
func addressPools(cidrs []string, size uint32) ([]netip.Prefix, uint32, error) {
	if len(cidrs) == 0 {
		cidrs = defaultPools[:1]
	}
	if size == 0 {
		size = defaultSubnetSize
	}
	if size > maxSubnetSize {
		return nil, 0, control.Invalid("invalid subnet size %d: must be at most %d", size, maxSubnetSize)
	}
	var pools []netip.Prefix
	for _, cidr := range cidrs {
		p, err := netip.ParsePrefix(cidr)
		if err != nil {
			return nil, 0, control.Invalid("invalid CIDR address: %s", cidr)
		}
		p = p.Masked()
		switch {
		case networkapi.ReservedReason(p) != "":
			return nil, 0, control.Invalid("address pool %s: %s", cidr, networkapi.ReservedReason(p))
		case p.Bits() > int(size):
			return nil, 0, control.Invalid("address pool %s is smaller than a subnet of size %d", cidr, size)
		}
		for _, o := range pools {
			if o.Overlaps(p) {
				return nil, 0, control.Invalid("address pools %s and %s overlap", o, p)
			}
		}
		pools = append(pools, p)
	}
	return pools, size, nil
}

func poolNames(pools []netip.Prefix) []string {
	var names []string
	for _, p := range pools {
		names = append(names, p.String())
	}
	return names
}

// ingressNetwork returns the network for published ports.
func ingressNetwork(id string, subnet, ipv6 netip.Prefix) *api.Network {
	return &api.Network{
		Meta: api.Meta{ID: id},
		Spec: swarm.NetworkSpec{
			Annotations:         swarm.Annotations{Name: "ingress", Labels: map[string]string{}},
			DriverConfiguration: &swarm.Driver{Name: "overlay"},
			Ingress:             true,
			IPAMOptions:         &swarm.IPAMOptions{Driver: swarm.Driver{Name: "default"}},
			Scope:               "swarm",
		},
		IPv6:    ipv6,
		Subnets: []api.Subnet{{Prefix: subnet, Gateway: subnet.Addr().Next()}},
		VNI:     networkapi.IngressVNI,
	}
}

// hostOf returns an address without its port.
func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

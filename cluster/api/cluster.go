package api

import (
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Cluster describes the whole cluster. The store contains exactly one Cluster object, whose ID is the cluster ID.
type Cluster struct {
	Meta
	Spec            swarm.Spec
	RootCA          RootCA
	JoinTokens      swarm.JoinTokens
	DefaultAddrPool []string // CIDRs; subnets of new networks are allocated from them
	SubnetSize      uint32   // the prefix length of the subnets that are allocated from DefaultAddrPool
	// ChosenAddrPool is true if the user chose DefaultAddrPool. It is false if that is unknown.
	ChosenAddrPool bool `json:",omitempty"`
	// LastSubnet is the most recently allocated subnet. The search for the next free subnet begins after it,
	// so that the subnet of a removed network is not reused immediately.
	LastSubnet netip.Prefix `json:",omitzero"`
	// IPv6Pool is the prefix from which networks get IPv6 addresses, if new networks have IPv6 by default.
	// Otherwise the prefix is in OptionalIPv6Pool, and is used only for networks that request IPv6.
	IPv6Pool         netip.Prefix `json:",omitzero"`
	OptionalIPv6Pool netip.Prefix `json:",omitzero"`

	DataPathPort uint32   // UDP port of the tunnels between nodes
	Underlay     Underlay `json:",omitzero"`
	// ProtectsPublicTraffic makes a cluster without a WireGuard network refuse nodes whose tunnels would use a public IP
	// address. It is set when a cluster is created, and not by an upgrade. WireGuardLabel overrides it.
	ProtectsPublicTraffic bool `json:",omitempty"`
	// LastNodeAddr is the IP address in the WireGuard network (Underlay) that was most recently assigned to a
	// node. The search for the next free address begins after it.
	LastNodeAddr netip.Addr `json:",omitzero"`
	// GossipKeys encrypt gossip between nodes. The first key encrypts and all keys can decrypt, so that a new
	// key can reach every node before it is used for encryption.
	GossipKeys      []secret.Bytes
	GossipKeysSince time.Time // when the gossip keys last changed
	GossipStep      uint64    // the number of times that the gossip keys have changed
	// WireGuardFrom makes nodes replace any WireGuard key that is older than this time.
	WireGuardFrom time.Time `json:",omitzero"`
	// TraefikLabels makes managers configure the built-in reverse proxy from the Traefik labels of services.
	// The field is set for clusters that were created by a release that can read Traefik labels. In older
	// clusters, a cluster label can enable the feature.
	TraefikLabels bool `json:",omitempty"`
	// PrivateSource is the default of PrivateSourceLabel. Package migration sets it if it is nil.
	PrivateSource *bool `json:",omitempty"`
	// CopiesVersion is only used by leaders before Version07.
	CopiesVersion ClusterVersion `json:",omitzero"`
	// VolumeHomes makes volumes get a home node (primary) by default. It is set for clusters that were
	// created by a release that supports home nodes. A cluster label overrides it.
	VolumeHomes bool `json:",omitempty"`
	// AuditLog makes managers keep an audit log by default. It is set when a cluster is created, and not by an upgrade.
	AuditLog bool `json:",omitempty"`
	Lock     Lock // the keys that encrypt the managers' data on disk
	// AddressHolders records which node each floating IP is assigned to.
	AddressHolders []AddressHolder `json:",omitempty"`
	// ExtraTokens holds the join tokens that exist in addition to JoinTokens, oldest first.
	ExtraTokens []JoinToken `json:",omitempty"`
	// BackupAt is the time of the last cluster backup that a client verified as complete.
	BackupAt time.Time `json:",omitzero"`
	// RestoredAt has the time of each restore that has led to this cluster, oldest first. A restored cluster has the ID of
	// the original, so only these times tell their backups apart.
	RestoredAt []time.Time `json:",omitempty"`
	// Maintenance is the latest upgrade or reboot of nodes.
	Maintenance *Maintenance `json:",omitempty"`
	// Since is the object version of the last change that a user made to the cluster object, if the managers
	// have changed the object internally after that. Otherwise Since is 0. An update that is based on any
	// version between Since and the current version is accepted, because the update cannot overwrite a user's
	// change.
	Since uint64 `json:",omitempty"`
	// FileAuthors says who could write to project files, by ProjectFilesName.
	FileAuthors map[string]FileAuthors `json:",omitempty"`
}

// DefaultPool is the address pool of a cluster whose user did not choose one.
var DefaultPool = netip.MustParsePrefix("10.0.0.0/8")

// Pools returns the prefixes that subnets of new networks are allocated from.
func (c *Cluster) Pools() (pools []netip.Prefix) {
	for _, cidr := range c.DefaultAddrPool {
		if p, err := netip.ParsePrefix(cidr); err == nil { // The pool was validated when it was set.
			pools = append(pools, p)
		}
	}
	return pools
}

// CloneForSystemUpdate returns a copy of the cluster object for an internal change by the managers. Such a
// change does not make concurrent updates by users fail with "update out of sequence".
func (c *Cluster) CloneForSystemUpdate() *Cluster {
	n := Clone(c)
	if n.Since == 0 {
		n.Since = n.Version
	}
	return n
}

// Lock holds the keys that encrypt the managers' data keys at rest.
type Lock struct {
	Epoch uint64       // the number of times that the autolock keys have changed
	Key   secret.Value // the unlock key; "" while autolock is disabled
	// Pending is the next unlock key. It takes effect only after a user has read it, because a disk that is
	// encrypted with a key that no user has could never be unlocked again.
	Pending secret.Value `json:",omitzero"`
	// Previous are older unlock keys that some manager's disk may still need, newest
	// first.
	Previous []secret.Value `json:",omitempty"`
}

// RootCA is the cluster's own certificate authority, PEM encoded.
type RootCA struct {
	Cert []byte
	Key  secret.Bytes
	// Epoch is the number of root CA certificates that the cluster had before the current one.
	Epoch uint64 `json:",omitempty"`
	// Rotation is nil unless the root CA is being rotated.
	Rotation *RootRotation `json:",omitempty"`
}

// RootRotation records the progress of a root CA rotation. It is replicated, so that a new leader can
// continue the rotation.
type RootRotation struct {
	Cert        []byte // the certificate of the new root CA
	Key         secret.Bytes
	CrossSigned []byte // a certificate with the new root CA's public key and name, signed by the current root CA
	Stage       RotationStage
}

// RotationStage is a stage of a root CA rotation.
type RotationStage string

// These are the stages of a root CA rotation. The rotation finishes when every node has a certificate signed
// by the new root, which then becomes the only trusted root.
const (
	// RotationTrust is the stage in which nodes start to trust both root CAs. The old root still signs certificates.
	RotationTrust RotationStage = "trust"
	// RotationIssue is the stage in which every node trusts both root CAs, and the new root signs certificates.
	RotationIssue RotationStage = "issue"
)

// Trust holds the root CA certificates and the validity period that a node needs in order to keep its
// certificate valid.
type Trust struct {
	Roots    []byte        // the trusted root CA certificates in PEM format, starting with the current root
	Issuer   []byte        // the root CA certificate that signs node certificates, in PEM format
	Validity time.Duration // the validity period of node certificates
}

// Trust returns the root CA certificates that nodes should trust, taking the current stage of any root CA
// rotation into account.
func (c *Cluster) Trust() *Trust {
	t := &Trust{Roots: c.RootCA.Cert, Issuer: c.RootCA.Cert, Validity: c.Spec.CAConfig.NodeCertExpiry}
	if r := c.RootCA.Rotation; r != nil {
		t.Roots = slices.Concat(c.RootCA.Cert, r.Cert)
		if r.Stage == RotationIssue {
			t.Issuer = r.Cert
		}
	}
	return t
}

// Kind implements Object.
func (*Cluster) Kind() Kind { return KindCluster }

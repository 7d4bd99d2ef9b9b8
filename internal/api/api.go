// Package api defines the objects that managers replicate and the state that they send
// to nodes. Docker's own swarm types are kept unchanged inside them, so that Docker
// clients lose nothing.
//
// Stored objects are immutable and shared between readers. To change one, Clone it and
// replace its slices, maps and pointers; never modify them, as the shallow copy shares
// them with the original.
package api

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/secret"
)

// Kind names a table of the store.
type Kind string

// The kinds of objects that managers replicate.
const (
	KindCluster             Kind = "cluster"
	KindNode                Kind = "node"
	KindService             Kind = "service"
	KindRevision            Kind = "revision"
	KindTask                Kind = "task"
	KindNetwork             Kind = "network"
	KindContainerAttachment Kind = "guest"
	KindSecret              Kind = "secret"
	KindConfig              Kind = "config"
	KindChunk               Kind = "piece"
	KindRegistry            Kind = "registry"
	KindVolume              Kind = "volume"

	KindToken    Kind = "token"
	KindRole     Kind = "role"
	KindQuota    Kind = "quota"
	KindPolicy   Kind = "policy"
	KindVerdict  Kind = "verdict"
	KindAudit    Kind = "audit"
	KindReceiver Kind = "receiver"

	KindStackPreview Kind = "stack-preview"
	KindGitStack     Kind = "git-stack"
	KindHook         Kind = "hook"

	KindAuditBlock    Kind = "audit-block"
	KindAuditDelivery Kind = "audit-delivery"
)

// Meta is part of every stored object. The store sets all fields but ID.
type Meta struct {
	ID string
	// Version is the raft index of the last change. API clients see it as Version.Index
	// and send it back with an update, which fails if the object has changed since.
	Version   uint64
	CreatedAt time.Time
	UpdatedAt time.Time
}

// GetMeta returns the embedded Meta; it is part of Object.
func (m *Meta) GetMeta() *Meta { return m }

// Docker returns the metadata as Docker's type.
func (m *Meta) Docker() swarm.Meta {
	return swarm.Meta{Version: swarm.Version{Index: m.Version}, CreatedAt: m.CreatedAt, UpdatedAt: m.UpdatedAt}
}

// Object is anything that the store replicates.
type Object interface {
	Kind() Kind
	GetMeta() *Meta
}

// Cluster describes the whole cluster; there is exactly one. Its ID is the cluster ID.
type Cluster struct {
	Meta
	Spec            swarm.Spec
	RootCA          RootCA
	JoinTokens      swarm.JoinTokens
	DefaultAddrPool []string // CIDRs; subnets of new networks are allocated from them
	SubnetSize      uint32   // prefix length of such a subnet
	// LastSubnet is the subnet allocated last. The next search begins after it, so that
	// the subnet of a removed network is not reused at once.
	LastSubnet netip.Prefix `json:",omitzero"`
	// IPv6Pool is what the IPv6 addresses of new networks begin with. Clusters that were created before
	// networks had any get one with their first such network.
	IPv6Pool     netip.Prefix `json:",omitzero"`
	DataPathPort uint32       // UDP port of the tunnels between nodes
	Underlay     Underlay     `json:",omitzero"`
	// LastNodeAddr is the address in the Underlay that was given last. The next search begins after it.
	LastNodeAddr netip.Addr `json:",omitzero"`
	// GossipKeys encrypt gossip between nodes. The first one encrypts, all decrypt: a
	// new key reaches every node before it is used.
	GossipKeys      []secret.Bytes
	GossipKeysSince time.Time // when they last changed
	GossipStep      uint64    // counts their changes
	// WireGuardFrom makes nodes replace WireGuard keys that are older.
	WireGuardFrom time.Time `json:",omitzero"`
	// TraefikLabels makes managers read labels for Traefik. It is set for clusters that were
	// created since they can; in older ones, a label of the cluster may.
	TraefikLabels bool `json:",omitempty"`
	// VolumeHomes gives volumes a home without their asking. It is set for clusters that were created
	// since they can have one; a label of the cluster overrides it.
	VolumeHomes bool `json:",omitempty"`
	// AuditLog makes managers keep one without being told. It is set for clusters that were
	// created since they can: managers of earlier releases could not go on with it after a
	// downgrade.
	AuditLog bool `json:",omitempty"`
	Lock     Lock // encrypts the managers' disks
	// AddressHolders has the nodes that the floating addresses are assigned to.
	AddressHolders []AddressHolder `json:",omitempty"`
	// ExtraTokens are the join tokens beside JoinTokens, oldest first.
	ExtraTokens []JoinToken `json:",omitempty"`
	// BackupAt is when the last backup was saved that a client found complete.
	BackupAt time.Time `json:",omitzero"`
	// Since is the version of the last change by a user, if the managers have changed
	// the cluster for their own purposes since then; otherwise 0. An update based on
	// any version in between overwrites no user's change.
	Since uint64 `json:",omitempty"`
}

// Pools returns the prefixes that subnets of new networks are allocated from.
func (c *Cluster) Pools() (pools []netip.Prefix) {
	for _, cidr := range c.DefaultAddrPool {
		if p, err := netip.ParsePrefix(cidr); err == nil { // validated when it was set
			pools = append(pools, p)
		}
	}
	return pools
}

// CloneForSystemUpdate returns a copy for a change by the managers themselves. Such a
// change does not make concurrent updates by users fail as out of sequence.
func (c *Cluster) CloneForSystemUpdate() *Cluster {
	n := Clone(c)
	if n.Since == 0 {
		n.Since = n.Version
	}
	return n
}

// Lock holds the keys that encrypt the managers' data keys at rest.
type Lock struct {
	Epoch uint64       // counts the changes
	Key   secret.Value // the unlock key; "" while managers are not locked
	// Pending is the next unlock key. It takes effect once a user has read it: a disk
	// encrypted with a key that no user has could never be opened again.
	Pending secret.Value `json:",omitzero"`
	// Previous are older unlock keys that some manager's disk may still need, newest
	// first.
	Previous []secret.Value `json:",omitempty"`
}

// RootCA is the cluster's own certificate authority, PEM encoded.
type RootCA struct {
	Cert []byte
	Key  secret.Bytes
	// Epoch counts the previous roots.
	Epoch uint64 `json:",omitempty"`
	// Rotation is nil unless the root is being rotated.
	Rotation *RootRotation `json:",omitempty"`
}

// RootRotation is the progress of a change to another root. It is replicated, so that a
// new leader can continue it.
type RootRotation struct {
	Cert        []byte // of the new root
	Key         secret.Bytes
	CrossSigned []byte // the new root's key and name, signed by the current root
	Stage       RotationStage
}

// RotationStage is a stage of a root rotation.
type RotationStage string

// The stages of a rotation. It ends when every node has a certificate of the new root,
// which is then the only one.
const (
	// RotationTrust: nodes learn to trust both roots; the old one signs.
	RotationTrust RotationStage = "trust"
	// RotationIssue: every node trusts both roots; the new one signs.
	RotationIssue RotationStage = "issue"
)

// Trust is what a node needs to keep its certificate valid.
type Trust struct {
	Roots    []byte        // PEM: the trusted roots, the current one first
	Issuer   []byte        // PEM: the root that signs certificates
	Validity time.Duration // of node certificates
}

// Trust returns what nodes should trust at the current stage of a rotation.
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

// Node is a member of the cluster, a manager or a worker.
type Node struct {
	Meta
	Spec        swarm.NodeSpec // Role and Availability as the user wants them
	Role        swarm.NodeRole // role in its current certificate
	Description swarm.NodeDescription
	Status      swarm.NodeStatus // changed only by SetStatus
	DownSince   time.Time        `json:",omitzero"` // zero unless it is DOWN
	// NoEngine is set while the node's engine does not answer; Status.Message then says
	// why. The node keeps its tasks but gets no new ones.
	NoEngine bool `json:",omitempty"`
	// HostUp is set while the node is DOWN although its host answers: only its daemon is
	// away, and its containers go on.
	HostUp   bool         `json:",omitempty"`
	Addr     string       // host:port of its only TLS port
	DataPath string       // address that tunnels to it end at
	Second   Second       `json:",omitzero"`
	Underlay NodeUnderlay `json:",omitzero"`
	// Networkless is the reason why its tasks cannot use the cluster's networks; "" if
	// they can.
	Networkless string `json:",omitempty"`
	// Ranges are the addresses that its host uses for something else. Nodes of older
	// versions report none.
	Ranges   []Range   `json:",omitempty"`
	Features []Feature `json:",omitempty"`
	// HostAddrs are the addresses of its interfaces that are up, and HeldAddrs the floating addresses that
	// it was told to hold. Nodes of older versions report none, and get none.
	HostAddrs []HostAddr `json:",omitempty"`
	HeldAddrs []HeldAddr `json:",omitempty"`
	// WireGuard holds its keys for encrypted networks, and WireGuardSince is when it
	// began to use the current one.
	WireGuard      WireGuard `json:",omitzero"`
	WireGuardSince time.Time `json:",omitzero"`
	// Conflicts is set if it has reported an address or a key that another node had.
	Conflicts Conflicts `json:",omitzero"`
	// Keys are the IDs of the public keys with which this node may renew an expired
	// certificate: the one that it last proved to have, and the one last certified,
	// whose certificate may have been lost in transit.
	Keys []string `json:",omitempty"`
}

// SetStatus sets a node's status and DownSince. It clears NoEngine, because only the
// node itself can report its engine, and does so again, and HostUp.
func (n *Node) SetStatus(s swarm.NodeStatus, now time.Time) {
	n.NoEngine, n.HostUp = false, false
	switch {
	case s.State != swarm.NodeStateDown:
		n.DownSince = time.Time{}
	case n.Status.State != swarm.NodeStateDown:
		n.DownSince = now.UTC()
	}
	n.Status = s
}

// StackLabel names the stack that an object belongs to. Docker's client sets it.
const StackLabel = "com.docker.stack.namespace"

// Service is what the user asked for, and what was allocated for it.
type Service struct {
	Meta
	Spec     swarm.ServiceSpec
	Previous *swarm.ServiceSpec // for rollback; nil before the first update
	// Revision is the one that tasks should have. It changes only with what a running
	// task cannot adopt in place: scaling does not change it.
	Revision         string
	PreviousRevision string
	Endpoint         swarm.Endpoint // allocated ports and VIPs
	UpdateStatus     *swarm.UpdateStatus
	JobStatus        *swarm.JobStatus
	Schedule         *Schedule    `json:",omitempty"` // nil if the service does not run by one
	RegistryAuth     secret.Value // X-Registry-Auth as the client sent it; "" for none
	// Unchanged is set if the last update changed nothing. Clients then see the current
	// spec as the previous one, while Previous remains the target of a rollback.
	Unchanged bool `json:",omitempty"`
	// TopNetworks is set if the client listed the networks in ServiceSpec.Networks,
	// where it also expects to read them. Spec has them only in the task template.
	TopNetworks bool `json:",omitempty"`
	// WroteTraefik is set if the label shoal.http=traefik is the user's. Otherwise managers added
	// it, and clients that compare the service with their file should not see it.
	WroteTraefik bool `json:",omitempty"`
	// Scaled is the last step of the service's autoscaler; nil if there was none.
	Scaled *ScaleStep `json:",omitempty"`
	// FileReplicas is the number of replicas that the last file gave a service with an
	// autoscaler; 0 if that is unknown.
	FileReplicas uint64 `json:",omitempty"`
	// Problems are what policies that only warn have against the service.
	Problems []PolicyProblem `json:",omitempty"`
	// Requester is who asked for the spec, apart from the number of replicas; nil if an earlier release
	// stored it.
	Requester         *Requester `json:",omitempty"`
	PreviousRequester *Requester `json:",omitempty"` // of Previous
	// RegistryAuths are credentials by the registry that they were given for. RegistryAuth is that for the
	// image in the spec. There are none if an earlier release stored the service.
	RegistryAuths map[string]secret.Value `json:",omitempty"`
	// Listened are the TCP ports on which the last tasks accepted connections, since the service
	// has none.
	Listened []uint16 `json:",omitempty"`
	// CanaryBase is what the tasks of the present version were when this new version of it was made; nil
	// for other services, and if an earlier release stored it.
	CanaryBase *swarm.TaskSpec `json:",omitempty"`
	// Followed is nil unless it follows its image, and there is something to remember.
	Followed *Followed `json:",omitempty"`
	// Homes are the sources of the mounts whose volumes get a home if they have none yet.
	Homes []string `json:",omitempty"`
	// Hold is set while its tasks must not get its revision yet.
	Hold *Hold `json:",omitempty"`
	// Unprepared are the IDs of revisions that never ran, as the command before them did not succeed.
	Unprepared []string `json:",omitempty"`
}

// Revision is an immutable copy of a service's spec. It is stored once and tasks only
// refer to it, which keeps task records small.
type Revision struct {
	Meta
	ServiceID string
	Number    uint64 // counts from 1 within the service
	Spec      swarm.ServiceSpec
	// From is the number of the revision that this one changed, and Changes lists the
	// differences. They are stored because that revision may be deleted.
	From    uint64   `json:",omitempty"`
	Changes []string `json:",omitempty"`
	// Like is the ID of the first revision that differs from this one only in
	// placement; "" if this is the first. That revision may have been deleted.
	Like string `json:",omitempty"`
	// Images are the images that the image's name referred to, if it has no digest.
	Images ImageSet `json:",omitzero"`
	// OneOff is set if it is that of one such task. It then has no number, and is no part of the history.
	OneOff OneOffKind `json:",omitempty"`
	// Scope and GuardedImages are those of the requester who wrote the spec. They return with a rollback to this revision.
	Scope         *Scope `json:",omitempty"`
	GuardedImages bool   `json:",omitempty"`
}

// SameExceptPlacement reports whether two revisions of a service differ only in where
// their tasks are placed.
func (r *Revision) SameExceptPlacement(o *Revision) bool { return r.First() == o.First() }

// First returns the ID of the first revision that differs from this one only in
// placement.
func (r *Revision) First() string { return cmp.Or(r.Like, r.ID) }

// Task is one attempt to run a slot of a service. Its state never goes backwards, and
// it never changes node: a replacement is a new task in the same slot.
type Task struct {
	Meta
	ServiceID string
	Revision  string
	// Slot counts from 1, and in a job from 0. It is 0 for tasks that are tied to a
	// node instead: Home is then the ID of that node, and otherwise "".
	Slot         int
	Home         string `json:",omitempty"`
	NodeID       string // "" until scheduled
	DesiredState swarm.TaskState
	Status       swarm.TaskStatus
	Networks     []Attachment
	// Generic lists the generic resources of the node that the task got.
	Generic []swarm.GenericResource `json:",omitempty"`
	// Volumes are those with a home that it mounts; they are set with its node.
	Volumes []TaskVolume `json:",omitempty"`
	// NotBefore keeps a replacement at desired state READY until its backoff has
	// passed.
	NotBefore time.Time
	// Attempts counts the consecutive attempts at this slot before this one that ended
	// without a stable run; a restart limit without a window applies to it. Failures
	// counts those since the last one that completed; it determines the backoff.
	Attempts, Failures int
	// Restarts are the times when the slot was restarted, within the restart policy's
	// window.
	Restarts []time.Time `json:",omitempty"`
	// RestartCount is how often the slot was restarted because its task ended by itself,
	// or did not start in time, since the last update.
	RestartCount uint64 `json:",omitempty"`
	// Passed is set if an earlier attempt of this revision at the slot ran longer than
	// the monitor time: later failures there do not count against the update.
	Passed bool `json:",omitempty"`
	// Unhealthy is set on a running task that its node is about to stop. The status has
	// no field for this: its Err is only for people.
	Unhealthy bool `json:",omitempty"`
	// Leave is set on a task that is to move: it runs until its replacement does.
	Leave bool `json:",omitempty"`
	// Leased is set while the task has the lease of an exclusive service, without which its node
	// does not run it.
	Leased bool `json:",omitempty"`
	// Exposed is the only TCP port that the image exposes, if the service has HTTP routes or may
	// sleep; 0 if there is none, or several.
	Exposed uint16 `json:",omitempty"`
	// MustListen are the TCP ports that must accept connections before the task is RUNNING,
	// because those of earlier tasks did; see ExposedPort.
	MustListen []uint16 `json:",omitempty"`
	// Listening is what the task's node found on its ports; nil if it has not looked.
	Listening *Listening `json:",omitempty"`
	// StartBy is the deadline for the task to be running. It is nil if its service has
	// no start timeout, or while the task is not yet meant to run.
	StartBy *time.Time `json:",omitempty"`
	// ReplacedAt is when another task of the slot began to run because this one's node was
	// DOWN. If it is still at work later, both ran at the same time. Only jobs use it.
	ReplacedAt *time.Time `json:",omitempty"`
	// Iteration is the run of a job that the task belongs to; nil if its service is not
	// a job. Such a task is meant to complete: if its desired state here is RUNNING,
	// clients see "complete".
	Iteration *uint64 `json:",omitempty"`
	// OneOff is set if the task runs one command beside the service's tasks.
	OneOff *OneOff `json:",omitempty"`
}

// Kind implements Object.
func (*Cluster) Kind() Kind { return KindCluster }

// Kind implements Object.
func (*Node) Kind() Kind { return KindNode }

// Kind implements Object.
func (*Service) Kind() Kind { return KindService }

// Kind implements Object.
func (*Revision) Kind() Kind { return KindRevision }

// Kind implements Object.
func (*Task) Kind() Kind { return KindTask }

// Clone returns a shallow copy of an object, to be changed and stored.
func Clone[T any](o *T) *T {
	c := *o
	return &c
}

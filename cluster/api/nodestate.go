package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// NodeState is the complete desired state that the managers send to one node, as of the raft index in Index.
// It is immutable. The node compares it with its actual state and applies the differences.
type NodeState struct {
	Index     uint64 // raft index that this state reflects
	ClusterID string
	// DataPathPort is the UDP port of the tunnels between nodes. It never changes.
	DataPathPort uint32
	AddrPools    []netip.Prefix // AddrPools are the pools from which network subnets are allocated. They never change.

	Node  *Node
	Tasks map[string]*Assignment // by task ID
	// Networks holds the networks that Tasks use, the attachable networks and the ingress network, by network ID.
	Networks   map[string]*Network
	Endpoints  map[string]*Endpoint // by service ID
	GossipKeys []secret.Bytes       // The first key in GossipKeys is used to encrypt, and all keys are used to decrypt.
	Remotes    map[string]*Remote   // Remotes holds the tasks on other nodes that are attached to Networks, by task ID.
	Peers      map[string]Peer      // Peers holds all nodes except this node, by node ID.
	// Files holds the secrets and configs of Tasks, by file ID. A worker writes secrets to disk only with
	// OfflineSecrets, or for tasks that have StayLabel in effect.
	Files  map[string]*File
	Pieces map[string]*Chunk // Pieces holds the data chunks of Files, by chunk ID.
	Trust  *Trust            // Trust is nil until it has been received from the managers.

	WireGuardFrom time.Time // WireGuard keys that are older than WireGuardFrom must be replaced.
	// TrustedProxies lists the proxies in front of the built-in reverse proxy that are trusted to report the
	// client's address.
	TrustedProxies []netip.Prefix `json:",omitempty"`
	// PrivateSource makes the built-in reverse proxy connect to tasks from PrivateSourceRange.
	PrivateSource bool `json:",omitempty"`
	// ImageGC is the disk usage percentage at which the node starts removing unused images. 0 means that
	// images are never removed.
	ImageGC int `json:",omitempty"`
	// ImageLimit is how many bytes of image data per second the node may send to other nodes. 0 means no limit.
	ImageLimit uint64 `json:",omitempty"`
	// TaskDefaults has the log driver for new containers of services that do not choose one.
	TaskDefaults swarm.TaskDefaults `json:",omitzero"`
	// Console is the domain at which the node serves the web console, or "" if there is none.
	Console string `json:",omitempty"`
	// AppLogins is empty if the cluster has no console domain.
	AppLogins AppLogins `json:",omitzero"`
	// Addresses lists the floating IPs that the node holds.
	Addresses []netip.Prefix `json:",omitempty"`
	Underlay  Underlay       `json:",omitzero"`
	LogLimits LogLimits      `json:",omitzero"`
	// OfflineSecrets is true if the cluster has OfflineSecretsLabel.
	OfflineSecrets bool `json:",omitempty"`
	// CertificateVersion is the TLSCertificates.Version of all routes, or CertificatesPending.
	CertificateVersion string `json:",omitempty"`
}

func (s *NodeState) Network(id string) (*Network, bool) {
	n, ok := s.Networks[id]
	return n, ok
}

// Assignment is a task as sent to the node that runs it.
type Assignment struct {
	Task         *Task
	Revision     *Revision
	RegistryAuth secret.Value `json:",omitzero"` // credentials stored with the service
	ClusterAuth  secret.Value `json:",omitzero"` // the cluster's credentials for the image's registry
	// MountAuths holds the registry credentials for the images that the container mounts, by registry, in the
	// order in which to try them.
	MountAuths map[string][]secret.Value `json:",omitempty"`
	// Draining is true if the task should stop but other nodes may still send it new connections. The task's
	// stop signal is delayed until the other nodes have stopped doing so.
	Draining bool `json:",omitempty"`
	// AllowFrom is the value of the service's AllowFromLabel, or "" if any client may connect. It is nil only
	// if the value is unknown, which is never the case in a NodeState.
	AllowFrom *string `json:",omitempty"`
	Scope     *Scope  `json:",omitempty"` // Scope is the service's access control scope.
	Stay      bool    `json:",omitempty"` // Stay is true if the task is not rescheduled while its node is unreachable; see Stays.
	// PullLimit restricts the registries that the task's images may be pulled from; nil for no limit.
	PullLimit *OutboundLimit `json:",omitempty"`
	Data      DataLocation   `json:",omitempty"`
	// UnfollowedVolumes names the volumes that this task mounts read-only without following their home node. Their data may
	// move to the task's node later. The list is only read when the container is created, so it is not kept current.
	UnfollowedVolumes []string `json:",omitempty"`
}

// TaskReport is the status that a node has observed for one of its tasks.
type TaskReport struct {
	TaskID string
	Status swarm.TaskStatus
	Reason *Reason `json:",omitempty"` // Reason is the machine-readable reason for the task's status.
	// Warnings has the warnings in the status message, with their codes. They are not part of Reason here, because the
	// code of an error is derived from its text only if there is no Reason.
	Warnings []Note `json:",omitempty"`
	// Unhealthy is true if the task is running but unhealthy, and its node is about to stop it.
	Unhealthy bool   `json:",omitempty"`
	Exposed   uint16 `json:",omitempty"` // Exposed is the only TCP port that the task's image exposes; see Task.
	// Listening is the result of the node's check of whether the task's ports accept connections.
	Listening *Listening `json:",omitempty"`
	// KeptVolumes is the field of TaskData with the same name.
	KeptVolumes map[string]string `json:",omitempty"`
	// LastLines is the end of the output of a task that has failed.
	LastLines []LogLine `json:",omitempty"`
}

// LogOptions select a part of a task's output.
type LogOptions struct {
	Stdout, Stderr bool
	Follow         bool
	Timestamps     bool
	Details        bool
	Since, Until   string // in the engine's format: Unix time, RFC 3339 or a duration
	Tail           string // "all" or a number
	// Grep is a regular expression that lines must match.
	Grep string `json:",omitempty"`
}

// SlotName returns a task's name without its ID: web.1, or web.<node id> for tasks that are tied to nodes. As
// in Docker, the first slot of a job, slot 0, is also named after its node. A one-off task is named after its
// kind.
func SlotName(serviceName string, t *Task) string {
	if t.OneOff != nil {
		return serviceName + "." + string(t.OneOff.Kind)
	}
	if t.Slot == 0 {
		return serviceName + "." + cmp.Or(t.NodeID, t.Home)
	}
	return serviceName + "." + strconv.Itoa(t.Slot)
}

// TaskName returns the name of a task and of its container: web.1.<task id>.
func TaskName(serviceName string, t *Task) string {
	return SlotName(serviceName, t) + "." + t.ID
}

// Expected reports whether a service needs a task to run, now or soon. A task that has exited still counts
// until it is replaced. The exception is a job's task that has completed or failed permanently, because such
// a task is never replaced.
func (t *Task) Expected() bool {
	if t.DesiredState != swarm.TaskStateRunning && t.DesiredState != swarm.TaskStateReady {
		return false
	}
	return t.Status.State != swarm.TaskStateComplete && (!t.RunsOnce() || !Terminal(t.Status.State))
}

// Terminal reports whether a task in this state will never run again.
func Terminal(s swarm.TaskState) bool {
	switch s {
	case swarm.TaskStateComplete, swarm.TaskStateShutdown, swarm.TaskStateFailed,
		swarm.TaskStateRejected, swarm.TaskStateRemove, swarm.TaskStateOrphaned:
		return true
	}
	return false
}

// position returns the position of a state in the task lifecycle, in which a task never returns to an earlier
// state. It also returns the state as a string constant.
func position(s swarm.TaskState) (int, swarm.TaskState) {
	switch s {
	case swarm.TaskStateNew:
		return 0, swarm.TaskStateNew
	case swarm.TaskStateAllocated:
		return 1, swarm.TaskStateAllocated
	case swarm.TaskStatePending:
		return 2, swarm.TaskStatePending
	case swarm.TaskStateAssigned:
		return 3, swarm.TaskStateAssigned
	case swarm.TaskStateAccepted:
		return 4, swarm.TaskStateAccepted
	case swarm.TaskStatePreparing:
		return 5, swarm.TaskStatePreparing
	case swarm.TaskStateReady:
		return 6, swarm.TaskStateReady
	case swarm.TaskStateStarting:
		return 7, swarm.TaskStateStarting
	case swarm.TaskStateRunning:
		return 8, swarm.TaskStateRunning
	case swarm.TaskStateComplete:
		return 9, swarm.TaskStateComplete
	case swarm.TaskStateShutdown:
		return 10, swarm.TaskStateShutdown
	case swarm.TaskStateFailed:
		return 11, swarm.TaskStateFailed
	case swarm.TaskStateRejected:
		return 12, swarm.TaskStateRejected
	case swarm.TaskStateRemove:
		return 13, swarm.TaskStateRemove
	case swarm.TaskStateOrphaned:
		return 14, swarm.TaskStateOrphaned
	}
	return 0, s
}

// Before reports whether state a comes before state b in the life of a task.
func Before(a, b swarm.TaskState) bool {
	first, _ := position(a)
	second, _ := position(b)
	return first < second
}

// SharedState returns the string constant for a task state. This saves memory, because each decoded state
// would otherwise be a separate string.
func SharedState(s swarm.TaskState) swarm.TaskState {
	_, known := position(s)
	return known
}

// Knows reports whether a node is a member of the cluster, according to the last state received. Before the
// first state has arrived, every node is accepted.
func (s *NodeState) Knows(nodeID string) bool {
	if s == nil || s.Node != nil && s.Node.ID == nodeID {
		return true
	}
	_, ok := s.Peers[nodeID]
	return ok
}

// NoIPv4 is the source address that an IPv6-only node uses in the IPv4 packets that it sends to tasks. It is
// the dummy address from RFC 7600. No host has this address, and replies return along the path that the
// request took.
var NoIPv4 = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// ReplyAddr returns the IPv4 address by which other nodes know the node, if a container can send replies to
// that address. It returns NoIPv4 if the node is known only by an IPv6 address, and the zero address
// otherwise.
func (n *Node) ReplyAddr() netip.Addr {
	if n == nil {
		return netip.Addr{}
	}
	for _, s := range []string{n.DataPath, n.Status.Addr} {
		if a, err := netip.ParseAddr(s); err == nil && a.Is4() && !a.IsLoopback() && !a.IsUnspecified() {
			return a
		}
	}
	if a, err := netip.ParseAddr(n.DataPath); err == nil && a.IsGlobalUnicast() {
		return NoIPv4
	}
	return netip.Addr{}
}

// Range is a range of addresses that a node uses outside the cluster's networks.
type Range struct {
	Prefix netip.Prefix
	Use    RangeUse
	Owner  string // Owner describes to users what uses the range, for example "interface eth0".
}

// RangeUse is what a range is used for.
type RangeUse string

const (
	RangeContainers RangeUse = "containers" // RangeContainers is a network of the node's Docker engine.
	RangeLink       RangeUse = "link"       // RangeLink is a network that one of the node's interfaces is on.
	RangeRoute      RangeUse = "route"      // RangeRoute is the destination of one of the node's routes.
	RangePool       RangeUse = "pool"       // RangePool is an address pool from which the node's Docker engine allocates networks.
)

func (r Range) String() string { return fmt.Sprintf("%s (%s)", r.Prefix, r.Owner) }

// Avoidable returns the IP ranges that subnets from the given pools can avoid. A range that contains all the
// pools is left out. Like a default route, such a range only says how those addresses are reached, and
// avoiding it would leave no usable addresses.
func Avoidable(ranges []Range, grounds []netip.Prefix) []Range {
	return slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return r.holdsAll(grounds) })
}

func (r Range) holdsAll(grounds []netip.Prefix) bool {
	return !slices.ContainsFunc(grounds, func(g netip.Prefix) bool { return r.Prefix.Bits() > g.Bits() || !r.Prefix.Contains(g.Addr()) })
}

// Forbids reports whether a subnet that a user chose conflicts with the IP range. A route to a larger network
// is not a conflict, because parts of a large network are often reserved for clusters on purpose.
func (r Range) Forbids(subnet netip.Prefix) bool {
	switch {
	case r.Use == RangePool:
		return false
	case r.Use == RangeRoute && r.Prefix.Bits() < subnet.Bits():
		return false
	}
	return r.Prefix.Overlaps(subnet)
}

// CanAvoidRange reports whether a network can avoid an IP range by giving new tasks addresses from another subnet. A
// network whose subnets the user chose cannot.
func (n *Network) CanAvoidRange(r Range, pools []netip.Prefix) bool {
	return !r.holdsAll(n.GrowthRanges(pools))
}

// ConflictingRange returns the IP range that prevents a network's new tasks from running on a node. The node's Docker
// engine has its own containers in that range, and requests to those containers would reach tasks instead.
func (n *Node) ConflictingRange(net *Network, pools []netip.Prefix) (Range, bool) {
	for _, r := range n.Ranges {
		if r.Use == RangeContainers && r.overlapsAny(net.Subnets) && !net.CanAvoidRange(r, pools) {
			return r, true
		}
	}
	return Range{}, false
}

// Surrounds reports whether a node uses a larger IP range that contains a subnet, for example when the subnet
// is part of the node's own network.
func (n *Node) Surrounds(subnet netip.Prefix, pools []netip.Prefix) bool {
	return slices.ContainsFunc(n.Ranges, func(r Range) bool {
		return r.Use != RangePool && r.Prefix.Bits() < subnet.Bits() && r.Prefix.Contains(subnet.Addr()) &&
			(r.Use == RangeContainers || !r.holdsAll(pools))
	})
}

func (r Range) overlapsAny(subnets []Subnet) bool {
	return slices.ContainsFunc(subnets, func(s Subnet) bool { return r.Prefix.Overlaps(s.Prefix) })
}

// RangeConflict describes a cluster network whose IP addresses a node also uses for something else.
type RangeConflict struct {
	Network string
	Subnet  netip.Prefix
	Range   Range
	Tasks   int  // Tasks is the number of tasks that have an IP address in the conflicting range.
	Evades  bool // Evades is true if new tasks get IP addresses outside the conflicting range.
}

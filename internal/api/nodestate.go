package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/secret"
)

// NodeState is everything the managers want of one node, complete as of Index. It is
// immutable: the receiver compares it with the actual state and applies the
// differences.
type NodeState struct {
	Index     uint64 // raft index that this state reflects
	ClusterID string
	// DataPathPort is the UDP port of the tunnels between nodes. It never changes.
	DataPathPort uint32
	AddrPools    []netip.Prefix // subnets of networks are allocated from them; they never change either

	Node       *Node
	Tasks      map[string]*Assignment // by task ID
	Networks   map[string]*Network    // by network ID: those that Tasks use, attachable ones, and the ingress network
	Endpoints  map[string]*Endpoint   // by service ID
	GossipKeys []secret.Bytes         // the first one encrypts, all decrypt
	Remotes    map[string]*Remote     // by task ID: tasks on other nodes that are on Networks
	Peers      map[string]Peer        // by node ID, without this node
	Files      map[string]*File       // by file ID: the secrets and configs of Tasks; written to disk only for tasks that stay
	Pieces     map[string]*Chunk      // by chunk ID: the data of Files
	Trust      *Trust                 // nil if not received yet

	WireGuardFrom time.Time // WireGuard keys older than this must be replaced
	// TrustedProxies are those in front of the HTTP routes that tell who the client is.
	TrustedProxies []netip.Prefix `json:",omitempty"`
	// ImageGC is the percentage of its disk from which on the node removes images that nothing
	// needs; 0 for never.
	ImageGC int `json:",omitempty"`
	// ImageLimit is how many bytes of images the node may send to others per second; 0 is no limit.
	ImageLimit uint64 `json:",omitempty"`
	// Console is the host at which the node serves the console; "" for none.
	Console string `json:",omitempty"`
	// Addresses are the floating addresses that the node holds.
	Addresses []netip.Prefix `json:",omitempty"`
	Underlay  Underlay       `json:",omitzero"`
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
	// MountAuths are the credentials for the images that the container mounts, by registry, in the
	// order to try them.
	MountAuths map[string][]secret.Value `json:",omitempty"`
	// Draining is set if the task is to stop while other nodes may still send it new
	// connections: its stop signal waits until they no longer do.
	Draining bool `json:",omitempty"`
	// AllowFrom is the AllowFromLabel of the service; "" if everybody may connect. It is nil
	// only where that is unknown, never in the state of a node.
	AllowFrom *string `json:",omitempty"`
	Scope     *Scope  `json:",omitempty"` // of the service
	Stay      bool    `json:",omitempty"` // see Stays
	// PullLimit restricts the registries that the task's images may be pulled from; nil for no limit.
	PullLimit *OutboundLimit `json:",omitempty"`
}

// TaskReport is what a node observed of one of its tasks.
type TaskReport struct {
	TaskID    string
	Status    swarm.TaskStatus
	Unhealthy bool       `json:",omitempty"` // see Task
	Exposed   uint16     `json:",omitempty"` // see Task
	Listening *Listening `json:",omitempty"` // see Task
}

// LogOptions select a part of a task's output.
type LogOptions struct {
	Stdout, Stderr bool
	Follow         bool
	Timestamps     bool
	Details        bool
	Since, Until   string // in the engine's format: Unix time, RFC 3339 or a duration
	Tail           string // "all" or a number
}

// SlotName returns a task's name without its ID: web.1, or web.<node id> for tasks that
// are tied to nodes. As in Docker, the first slot of a job, 0, is also named by its
// node. A one-off task is named by its kind.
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

// Expected reports whether a service needs a task to run, now or soon. An ended task still
// counts until it is replaced, but a run of a job does not replace those that are done or
// have failed for good.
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

// position returns the place of a state in the life of a task, which never returns to an
// earlier one, and the state as a constant.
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

// SharedState returns a state as a constant: a decoded one is a string of its own.
func SharedState(s swarm.TaskState) swarm.TaskState {
	_, known := position(s)
	return known
}

// Knows reports whether a node is a member of the cluster, according to the last state
// received. Before the first one, every node is accepted.
func (s *NodeState) Knows(nodeID string) bool {
	if s == nil || s.Node != nil && s.Node.ID == nodeID {
		return true
	}
	_, ok := s.Peers[nodeID]
	return ok
}

// NoIPv4 stands for a node with IPv6 alone in the IPv4 packets that it sends to tasks: the dummy address
// of RFC 7600. No host has it, and replies return the way that the request came.
var NoIPv4 = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// ReplyAddr returns the IPv4 address by which others know the node, if a container can reply to it; NoIPv4
// if they know it by IPv6 alone; else the zero one.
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
	Owner  string // as shown to users: interface eth0
}

// RangeUse is what a range is used for.
type RangeUse string

const (
	RangeContainers RangeUse = "containers" // a network of the node's engine
	RangeLink       RangeUse = "link"       // a network that one of its interfaces is on
	RangeRoute      RangeUse = "route"      // the destination of one of its routes
	RangePool       RangeUse = "pool"       // a pool that its engine will take networks from
)

func (r Range) String() string { return fmt.Sprintf("%s (%s)", r.Prefix, r.Owner) }

// Avoidable returns the ranges that subnets from the given pools can avoid. A range
// that contains all of the pools is not one of them: like a default route, it only says
// how these addresses are reached, and avoiding it would leave none.
func Avoidable(ranges []Range, grounds []netip.Prefix) []Range {
	return slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return r.holdsAll(grounds) })
}

func (r Range) holdsAll(grounds []netip.Prefix) bool {
	return !slices.ContainsFunc(grounds, func(g netip.Prefix) bool { return r.Prefix.Bits() > g.Bits() || !r.Prefix.Contains(g.Addr()) })
}

// Forbids reports whether a subnet that a user chose conflicts with a range. A route to
// a larger network does not: parts of a large network are reserved for clusters on
// purpose.
func (r Range) Forbids(subnet netip.Prefix) bool {
	switch {
	case r.Use == RangePool:
		return false
	case r.Use == RangeRoute && r.Prefix.Bits() < subnet.Bits():
		return false
	}
	return r.Prefix.Overlaps(subnet)
}

// Evades reports whether a network can give new tasks addresses outside a range, from
// another subnet. One with subnets that the user chose cannot.
func (n *Network) Evades(r Range, pools []netip.Prefix) bool {
	return !r.holdsAll(n.GrowthRanges(pools))
}

// KeepsOut returns the range that prevents new tasks of a network on a node: the node's
// engine has its own containers there, and requests to them would reach tasks instead.
func (n *Node) KeepsOut(net *Network, pools []netip.Prefix) (Range, bool) {
	for _, r := range n.Ranges {
		if r.Use == RangeContainers && r.overlapsAny(net.Subnets) && !net.Evades(r, pools) {
			return r, true
		}
	}
	return Range{}, false
}

// Surrounds reports whether a node uses a larger range that contains a subnet: for
// example its own network, of which the subnet is a part.
func (n *Node) Surrounds(subnet netip.Prefix, pools []netip.Prefix) bool {
	return slices.ContainsFunc(n.Ranges, func(r Range) bool {
		return r.Use != RangePool && r.Prefix.Bits() < subnet.Bits() && r.Prefix.Contains(subnet.Addr()) &&
			(r.Use == RangeContainers || !r.holdsAll(pools))
	})
}

func (r Range) overlapsAny(subnets []Subnet) bool {
	return slices.ContainsFunc(subnets, func(s Subnet) bool { return r.Prefix.Overlaps(s.Prefix) })
}

// RangeConflict is a network of the cluster whose addresses a node uses for something
// else.
type RangeConflict struct {
	Network string
	Subnet  netip.Prefix
	Range   Range
	Tasks   int  // tasks with an address in the range
	Evades  bool // new tasks get addresses outside the range
}

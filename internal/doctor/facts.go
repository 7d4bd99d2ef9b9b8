package doctor

import (
	"time"

	"shoal/internal/api"
)

// Facts is what a node and its peers observed.
type Facts struct {
	Now    time.Time
	Name   string // of this host
	Engine Engine
	Kernel Kernel
	Disk   Disk

	State State
	// LastLogged is the last line that the daemon has logged, if it does not run.
	LastLogged string
	Since      time.Time // when the node was started, or restarted after a change of role
	NodeID     string
	Member     *Member // nil unless State is Active
}

// State is this node's state in a cluster.
type State string

const (
	Stopped      State = "stopped" // its daemon does not run
	NotInCluster State = "apart"   // in no cluster
	Pending      State = "pending" // no state received from the managers yet
	Locked       State = "locked"
	Active       State = "active"
)

// Engine is the local Docker engine's description of itself.
type Engine struct {
	Error         string // why it does not answer; all other fields are then empty
	Version       string
	Swarm         string // state of its own swarm mode
	Driver        string
	CgroupDriver  string
	CgroupVersion string
	Firewall      string // its backend; "" for engines that have only iptables
	Warnings      []string
}

// Kernel describes the features and settings of this host's kernel.
type Kernel struct {
	Release      string
	NetAdmin     bool
	NetRaw       bool
	Missing      map[string]string // by kernel module, why its feature does not work
	Forwarding   bool
	ForwardsNext bool // forwarding is on after the next boot, too
	Conntrack    int  // connections in its table
	ConntrackMax int
	BridgeNF     bool // br_netfilter passes bridged packets to the firewall
}

// Disk is the disk with the data directory.
type Disk struct {
	Dir         string
	Error       string
	Free, Total uint64 // bytes
	FilesFree   uint64
	FilesTotal  uint64        // 0 if the file system does not count them
	Sync        time.Duration // time of a small durable write
}

// Member has the facts about a node in a cluster.
type Member struct {
	Certificate Certificate
	Peers       []Peer
	Underlay    *Underlay   // nil without a WireGuard network between nodes
	Raft        *Raft       // nil on a worker
	Nodes       []Node      // all nodes of the cluster; empty on a worker
	Session     bool        // the leader has a session with this node
	Refused     string      // why this node does not follow the leader that it found
	Conflict    string      // why the leader refuses an address or a key of this node
	Lacks       string      // its data path address, if none of the host's interfaces has it
	Replaced    bool        // this is a manager with an old state: the nodes follow others
	Encryption  *Encryption // nil if this node has no encrypted network
	Drift       Drift
	Ports       []HeldPort
	Addresses   []api.RangeConflict // cluster networks with addresses that this host uses for something else
	Floating    []api.AddressStatus // the swarm's own addresses; on a worker, only those that it should hold
	NoIPv6      string              // why containers here get no IPv6 addresses although a network has them
	Names       []NameClash
	Audit       *AuditDelivery        // nil on a worker, and if the audit log is not sent on
	Backup      Backup                // zero on a worker
	Volumes     []api.VolumeStatus    // none on a worker
	Unprotected []api.UnprotectedData // none on a worker
	Receivers   []api.ReceiverSummary // of alerts; none on a worker
	EngineDisk  *EngineDisk           // nil if it cannot be measured

	JobLeftovers []JobLeftover // none on a worker
}

// Backup is when the cluster was last saved, and how often it should be.
type Backup struct {
	Last  time.Time     // zero if it never was
	Every time.Duration // 0 if nobody has said so
}

// Certificate describes this node's certificate.
type Certificate struct {
	From, To   time.Time
	Renew      time.Time // when renewal is due
	RootsUntil time.Time // when the first of its root certificates expires
}

// Peer is another node, with the connections to and from it.
type Peer struct {
	ID       string
	Hostname string
	Addr     string // host:port
	DataPath string // host:port
	WirePort uint16 // of WireGuard; 0 if it is not checked
	Manager  bool
	Apart    bool   // it has no IP version in common with this node; nothing else was checked
	Conflict bool   // the leader refuses an address or a key of it
	Gossip   string // state according to gossip: alive, daemon down, gone, or unknown

	Outbound Direction // from this node to the peer
	Inbound  Direction // from the peer to this node

	// Skew is how far its clock is ahead of this node's, with an error of up to Within.
	// Within is zero if it is unknown.
	Skew, Within time.Duration

	Leader  string // leader according to the peer; only from managers
	Applied uint64 // index up to which it has applied raft's log
	Session bool   // it leads, and has a session with this node

	inside bool // Addr is in the WireGuard network
}

// Name returns a peer's hostname, or else its ID.
func (p Peer) Name() string {
	if p.Hostname != "" {
		return p.Hostname
	}
	return p.ID
}

// Direction is one direction between two nodes.
type Direction struct {
	TCP Probe // the port between nodes
	UDP Probe // gossip, which has the same number
	Tun Probe // the tunnel's port
	// Wire is WireGuard's port, if this node has encrypted networks.
	Wire Probe
}

// Probe is the result of checking one port.
type Probe struct {
	Tried bool
	Error string // empty if it succeeded
}

// Raft is the state of raft on this manager.
type Raft struct {
	State   string
	Leader  string
	Applied uint64
	Last    uint64
	Voters  int
}

// Node is a node according to the managers.
type Node struct {
	Name      string
	Manager   bool
	Ready     bool
	Down      bool
	DownSince time.Time // zero if unknown
	Removal   time.Time // when it is due for removal by its label; zero if it is not
	Kept      string    // why it will not be removed then
	Left      bool      // it left the cluster
	Conflict  string    // why the leader refuses an address or a key of it
	NoEngine  bool      // its engine does not answer
	Message   string    // why it is down, or has no engine
	Closed    string    // "drained" or "paused"; "" if it accepts tasks
	HoldsUp   []string  // services with waiting tasks that it would take if it were active
	Staying   int       // tasks that still run there although it is drained
}

// Encryption is the state of encrypted networks on this node.
type Encryption struct {
	Error    string    // why they do not work; all other fields are then empty
	KeySince time.Time // zero if the managers do not know its key yet
	Others   []Encrypted
}

// Encrypted is the state of encryption with another node, according to WireGuard.
type Encrypted struct {
	Name   string
	NoKey  string    // why it has no key; "" if it has one
	Last   time.Time // time of the last handshake; zero if there was none
	Unsaid bool      // packets were sent, but there never was a handshake
}

// Drift is the difference between this node and its desired state.
type Drift struct {
	Known      bool // the managers have sent the desired state
	Kept       bool `json:",omitempty"` // they did so before the host booted: it is the part that the node kept on disk
	Network    []string
	Mesh       []string
	Routes     string   // why this node does not serve HTTP routes; "" if it does, or there are none
	OwnRouter  string   `json:",omitempty"` // the service that serves HTTP requests instead, and how to switch over; "" if there is none
	Missing    []string // tasks that should have a running container and have none
	Superseded []string // running containers without a task on this node
	Error      string   // why the engine could not list its containers
}

// HeldPort is a published port that something else on this host uses.
type HeldPort struct {
	Port  string // 8080/tcp
	Owner string
}

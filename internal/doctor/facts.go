package doctor

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Facts holds the observations of a node and its peers that the doctor checks evaluate.
type Facts struct {
	Now    time.Time
	Name   string // the hostname of this machine
	Engine Engine
	Kernel Kernel
	Disk   Disk
	// Uses is measured only if IsShortOfSpace is true.
	Uses DiskUses

	State State
	// LastLogged is the last line of the daemon's log. It is set only if the daemon is not running.
	LastLogged string
	Since      time.Time // when the node was started, or restarted after a change of role
	NodeID     string
	Member     *Member // nil unless State is Active
}

// State is this node's state in a cluster.
type State string

const (
	Stopped      State = "stopped" // the node's daemon is not running
	NotInCluster State = "apart"   // the node is not in a cluster
	Pending      State = "pending" // the node has not received any state from the managers yet
	Locked       State = "locked"
	Active       State = "active"
)

// Engine holds the information that the local Docker engine reports about itself.
type Engine struct {
	Error         string // why the engine does not respond; if set, all other fields are empty
	Version       string
	Swarm         string // the state of the Docker engine's built-in swarm mode
	Driver        string
	DataDir       string
	CgroupDriver  string
	CgroupVersion string
	Firewall      string // the engine's firewall backend; "" for engines that support only iptables
	Warnings      []string
}

// Kernel describes the features and settings of this host's kernel.
type Kernel struct {
	Release      string
	NetAdmin     bool
	NetRaw       bool
	Missing      map[string]string // maps each kernel module whose feature does not work to the reason
	Refused      string            // why the kernel rejects shoal's IPv4 firewall rules; "" if it accepts them
	RefusedIPv6  string            // why the kernel rejects shoal's IPv6 firewall rules; "" if it accepts them
	Forwarding   bool
	ForwardsNext bool // true if IP forwarding will also be enabled after the next boot
	Conntrack    int  // the number of entries in the kernel's conntrack table
	ConntrackMax int
	BridgeNF     bool // true if br_netfilter passes bridged packets to the firewall
}

// Disk describes the disk that holds the daemon's data directory.
type Disk struct {
	Dir         string
	Error       string
	Free, Total uint64 // disk space in bytes
	FilesFree   uint64
	FilesTotal  uint64        // the total number of inodes; 0 if the file system does not report inodes
	Sync        time.Duration // how long a small write with fsync takes
}

// Member holds the facts about a node that is part of a cluster.
type Member struct {
	Certificate Certificate
	Peers       []Peer
	Underlay    *Underlay   // nil if the cluster has no WireGuard network between nodes
	Raft        *Raft       // nil on a worker
	Nodes       []Node      // all nodes of the cluster; empty on a worker
	Session     bool        // true if the leader has a session with this node
	Refused     string      // why this node refuses to use the leader that it found
	Conflict    string      // why the leader rejects an IP address or a key of this node
	Lacks       string      // this node's data path address, set only if none of the host's interfaces has that address
	Replaced    bool        // true if this manager has an outdated cluster state and the nodes now use other managers
	Encryption  *Encryption // nil if this node has no encrypted network
	Drift       Drift
	Ports       []HeldPort
	Addresses   []api.RangeConflict // cluster networks whose IP ranges overlap ranges that this host uses for other purposes
	Hiding      []HidingSubnet
	// Floating lists the cluster's floating IPs. On a worker, it lists only the floating IPs that are
	// assigned to that worker.
	Floating []api.AddressStatus
	NoIPv6   string // why containers on this node get no IPv6 addresses although a network has IPv6 enabled
	Names    []NameClash
	Audit    *AuditDelivery     // nil on a worker, or if the audit log is not forwarded to a receiver
	Backup   Backup             // Backup describes the cluster's last backup. It is the zero value on a worker.
	Volumes  []api.VolumeStatus // Volumes holds the status of the cluster's volumes. It is empty on a worker.
	// HungMounts lists the volume names and host paths that this node could not read in time.
	HungMounts []string
	// Unprotected lists the data that would be lost or left behind on a node when a task is replaced. It is
	// empty on a worker.
	Unprotected []api.UnprotectedData
	// Images lists the services whose image is lost, or would be lost if a single node failed. It is set only
	// on the leader.
	Images     []api.ImageProblem
	Receivers  []api.ReceiverSummary // the alert receivers; empty on a worker
	EngineDisk *EngineDisk           // nil if the container engine's disk cannot be measured

	// Workload and Differences are empty on a worker.
	Workload    Workload
	Differences []Difference
	// SelfTest has the attempts to create a container, and to reach the routes.
	SelfTest api.SelfTest
	// JobLeftovers lists the webhooks and git stacks that still use the permissions of a CI job's login. It
	// is empty on a worker.
	JobLeftovers []JobLeftover
	// FailingRoutes lists the services whose routes do not serve. It is empty on a worker.
	FailingRoutes []FailingRoute
	// CertificateOrders says, by certificate name, why an order has failed or what it waits for. It is empty on a worker.
	CertificateOrders map[string]string `json:",omitempty"`

	NetworkProblem  string            // why this node cannot set up its network; "" if it can
	NetworkProblems map[string]string // why other nodes cannot set up their networks, by node name; empty on a worker
	Traffic         *Traffic          // nil if this node has no cluster network in which to send test packets
	Firewall        Firewall
}

// Backup records when the cluster was last backed up, and how often it should be backed up.
type Backup struct {
	Last  time.Time     // the time of the last backup; zero if the cluster was never backed up
	Every time.Duration // the expected interval between backups; 0 if none is configured
	// Targets has the status of each target of full backups.
	Targets []api.FullBackupStatus `json:",omitempty"`
}

// Certificate describes this node's certificate.
type Certificate struct {
	From, To   time.Time
	Renew      time.Time // when renewal is due
	RootsUntil time.Time // when the first of the node's trusted root CA certificates expires
}

// Peer describes another node and the results of the connection tests to and from it.
type Peer struct {
	ID       string
	Hostname string
	Addr     string // host:port
	DataPath string // host:port
	WirePort uint16 // the WireGuard port; 0 if that port is not checked
	Manager  bool
	Apart    bool   // true if the peer has no IP version in common with this node, in which case nothing else was checked
	Conflict bool   // true if the leader rejects an IP address or a key of the peer
	Gossip   string // state according to gossip: alive, daemon down, gone, or unknown

	Outbound Direction // Outbound holds the results of the port checks from this node to the peer.
	Inbound  Direction // Inbound holds the results of the port checks from the peer to this node.

	// Skew is how far the peer's clock is ahead of this node's clock, with a measurement error of up to
	// Within. Within is zero if the skew is unknown.
	Skew, Within time.Duration

	Leader  string // the leader according to the peer; reported only by managers
	Applied uint64 // the index up to which the peer has applied the raft log
	Session bool   // true if the peer is the leader and has a session with this node

	inside bool // true if Addr is in the WireGuard network
}

// Name returns the peer's hostname, or its ID if the hostname is unknown.
func (p Peer) Name() string {
	if p.Hostname != "" {
		return p.Hostname
	}
	return p.ID
}

// Direction holds the results of the port checks in one direction between two nodes.
type Direction struct {
	TCP Probe // the TCP port for cluster traffic between nodes
	UDP Probe // the UDP port for gossip, which has the same number as the TCP port
	Tun Probe // the UDP port of the data path tunnel
	// Wire is the result for the WireGuard port, which is checked if this node has encrypted networks.
	Wire Probe
	Size Size // the result of the packet size test on the tunnel's port
}

// Probe is the result of checking one port.
type Probe struct {
	Tried bool
	Error string         // empty if the port check succeeded
	Code  api.ReasonCode `json:",omitempty"` // the code of Error, if it has one
	// IsOpen is true if Error came after a TCP port had accepted the connection, so no firewall blocks the port.
	IsOpen bool `json:",omitempty"`
}

// Raft is the state of raft on this manager.
type Raft struct {
	State   string
	Leader  string
	Applied uint64
	Last    uint64
	Voters  int
	// Learners has the IDs of the new managers that have no vote yet. IsLearner is true if this node is among them.
	Learners  []string
	IsLearner bool
}

// Node describes a node according to the managers' state.
type Node struct {
	Name      string
	Manager   bool
	Ready     bool
	Down      bool
	DownSince time.Time // when the node went down; zero if unknown
	Removal   time.Time // when the node is due for automatic removal according to its label; zero if no removal is due
	Kept      string    // why the node will not be removed automatically even when its removal is due
	Left      bool      // true if the node has left the cluster
	Conflict  string    // why the leader rejects an IP address or a key of the node
	Flapping  bool      // true if the node's network connection fails repeatedly
	Duplicate string    // describes a second machine that is using the node's identity
	NoEngine  bool      // true if the node's container engine does not respond
	Message   string    // why the node is down or its container engine is unavailable
	Closed    string    // "drained" or "paused"; "" if the node accepts new tasks
	HoldsUp   []string  // services with unschedulable tasks that the node could run if it were active
	Staying   int       // the number of tasks that still run on the node although it is drained
}

// Encryption is the state of encrypted networks on this node.
type Encryption struct {
	Error    string    // why encrypted networks do not work; if set, all other fields are empty
	KeySince time.Time // when this node began to use its WireGuard key; zero if the managers do not know the key yet
	Others   []Encrypted
}

// Encrypted is the state of encryption with another node, according to WireGuard.
type Encrypted struct {
	Name   string
	NoKey  string    // why the other node has no WireGuard key; "" if it has a key
	Last   time.Time // time of the last handshake; zero if there was none
	Unsaid bool      // true if packets were sent to the other node but no handshake ever completed
}

// Drift is the difference between this node and its desired state.
type Drift struct {
	Known bool // true if the managers have sent the desired state
	// true if the desired state is from before the host booted, and is only the part that the node saved on disk
	Kept     bool     `json:",omitempty"`
	Unserved []string `json:",omitempty"` // what the node cannot serve from the saved state, and why
	Network  []string
	Mesh     []string
	Routes   string // why this node's built-in reverse proxy is not serving its routes; "" if it is, or if there are no routes
	// names the service that handles HTTP requests instead of the built-in reverse proxy, and says how to
	// switch over; "" if there is no such service
	OwnRouter  string   `json:",omitempty"`
	Missing    []string // tasks that should have a running container but do not
	Superseded []string // running containers that belong to no current task on this node
	Error      string   // why the engine could not list its containers
}

// HeldPort is a published port that another program on this host is also using.
type HeldPort struct {
	Port  string // for example 8080/tcp
	Owner string
}

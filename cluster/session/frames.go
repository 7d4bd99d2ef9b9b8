// Package session implements both ends of the stream between a node and the leader. The node opens the
// connection. The leader sends the node's complete desired state, followed by changes to that state, and the
// node reports its observed state.
//
// On the wire, a session is a stream of JSON frames, one per line, in both directions; see stream.go. A frame
// contains at most one object, so its size does not depend on the size of the cluster. Lists are streamed as
// multiple frames.
package session

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// maxFrame is the maximum size of a frame in bytes. The largest possible object is one raft entry (512 KiB).
// The remaining space is for the frame's own fields.
const maxFrame = 1 << 20

// These are the URL paths of the requests that a node sends to the leader.
const (
	PathSession = "/shoal/session"
	PathCall    = "/shoal/session/call/" // The ID of the call is appended to this path.
)

// LeaderHeader is the HTTP header in which a follower manager tells a node who the leader is. The value is
// the leader's node ID, a space, and host:port.
const LeaderHeader = "Shoal-Leader"

// leaderFrame is a frame that the leader sends to a node. Only one field is set in each frame.
type leaderFrame struct {
	Welcome   *welcome      `json:",omitempty"`
	Heartbeat time.Duration `json:",omitempty"` // Heartbeat is the new heartbeat period.
	// Interval is the time between two heartbeats. It is sent together with Heartbeat; see the timing type.
	Interval time.Duration `json:",omitempty"`
	// Metered is true if the leader sends heartbeats only in reply to the node's heartbeats, to save traffic
	// on a metered connection. It is sent together with Heartbeat.
	Metered      bool           `json:",omitempty"`
	Beat         bool           `json:",omitempty"`
	Claim        []byte         `json:",omitempty"` // Claim replaces the proof of leadership that was sent in the welcome frame.
	Node         *api.Node      `json:",omitempty"`
	Trust        *api.Trust     `json:",omitempty"`
	Revision     *api.Revision  `json:",omitempty"`
	RevisionGone string         `json:",omitempty"`
	Task         *task          `json:",omitempty"`
	TaskGone     string         `json:",omitempty"`
	Network      *api.Network   `json:",omitempty"`
	NetworkGone  string         `json:",omitempty"`
	Endpoint     *api.Endpoint  `json:",omitempty"` // The endpoint is sent without its backends.
	EndpointGone string         `json:",omitempty"`
	Backend      *backend       `json:",omitempty"`
	BackendGone  *backendKey    `json:",omitempty"`
	Remote       *api.Remote    `json:",omitempty"`
	RemoteGone   string         `json:",omitempty"`
	GossipKeys   []secret.Bytes `json:",omitempty"`
	WireGuard    time.Time      `json:",omitzero"` // WireGuard keys that are older than this time must be replaced.
	Proxies      *proxies       `json:",omitempty"`
	ImageGC      *imageGC       `json:",omitempty"`
	// ImageLimit is how many bytes of image data per second the node may send to other nodes.
	ImageLimit *uint64       `json:",omitempty"`
	Console    *string       `json:",omitempty"` // Console is the domain at which the node serves the web console.
	Addresses  *addresses    `json:",omitempty"`
	Underlay   *api.Underlay `json:",omitempty"`
	Peer       *api.Peer     `json:",omitempty"`
	PeerGone   string        `json:",omitempty"`
	File       *api.File     `json:",omitempty"`
	FileGone   string        `json:",omitempty"`
	Piece      *api.Chunk    `json:",omitempty"`
	PieceGone  string        `json:",omitempty"`
	Packed     []byte        `json:",omitempty"` // Packed contains several compressed frames.
	// TaskDefaults replaces the cluster's defaults for new containers.
	TaskDefaults *swarm.TaskDefaults `json:",omitempty"`
	// PrivateSource says whether the reverse proxy connects to tasks from a private IP address.
	PrivateSource *bool `json:",omitempty"`
	// AppLogins replaces what the node knows about the sessions of routes with a login.
	AppLogins *api.AppLogins `json:",omitempty"`
	// LogLimits are the limits of the node's log store.
	LogLimits *api.LogLimits `json:",omitempty"`
	// OfflineSecrets and CertificateVersion replace the fields of api.NodeState.
	OfflineSecrets     *bool   `json:",omitempty"`
	CertificateVersion *string `json:",omitempty"`
	// Resume tells the node that the state described by its digest is still current; see digest.go.
	Resume  bool     `json:",omitempty"`
	Commit  *commit  `json:",omitempty"`
	Call    *call    `json:",omitempty"`
	Renewed *renewal `json:",omitempty"`
}

// welcome is the first frame that the leader sends in a session. The node's complete desired state follows it.
type welcome struct {
	ClusterID    string
	DataPathPort uint32
	AddrPools    []netip.Prefix
	Heartbeat    time.Duration
	Interval     time.Duration `json:",omitempty"` // Interval is the time between two heartbeats; see the timing type.
	Metered      bool          `json:",omitempty"`
	Features     []api.Feature `json:",omitempty"` // Features lists the features that the leader supports.
	Term         uint64        `json:",omitempty"` // Term is the current raft term.
	// Claim proves to other nodes that the sender is the leader in the epoch of this raft term.
	Claim []byte `json:",omitempty"`
	// Ticket identifies this session. The node presents the ticket when it requests its next session.
	Ticket string `json:",omitempty"`
}

// task is a task assignment without its service revision. The revision is sent separately, once for all tasks
// that use it.
type task struct {
	Task         *api.Task
	RegistryAuth secret.Value              `json:",omitzero"`
	ClusterAuth  secret.Value              `json:",omitzero"`
	MountAuths   map[string][]secret.Value `json:",omitempty"`
	Draining     bool                      `json:",omitempty"`
	// AllowFrom is nil if the task's service has been removed.
	AllowFrom *string            `json:",omitempty"`
	Scope     *api.Scope         `json:",omitempty"`
	Stay      bool               `json:",omitempty"`
	PullLimit *api.OutboundLimit `json:",omitempty"`
	Data      api.DataLocation   `json:",omitempty"`

	UnfollowedVolumes []string `json:",omitempty"`
}

// taskFrame returns the frame that sends a task assignment to a node.
func taskFrame(a *api.Assignment) leaderFrame {
	return leaderFrame{Task: &task{
		Task: a.Task, RegistryAuth: a.RegistryAuth, ClusterAuth: a.ClusterAuth, MountAuths: a.MountAuths, PullLimit: a.PullLimit,
		Draining: a.Draining, AllowFrom: a.AllowFrom, Scope: a.Scope, Stay: a.Stay, Data: a.Data, UnfollowedVolumes: a.UnfollowedVolumes,
	}}
}

// proxies carries the list of trusted HTTP proxies (api.NodeState.TrustedProxies) in a frame from the leader
// to a node.
type proxies struct{ Subnets []netip.Prefix }

// addresses carries the floating IPs that a node holds (api.NodeState.Addresses) in a frame from the leader
// to the node.
type addresses struct{ Held []netip.Prefix }

// imageGC carries the disk usage percentage at which a node starts removing unused images
// (api.NodeState.ImageGC) in a frame from the leader to the node.
type imageGC struct{ Mark int }

type backend struct {
	ServiceID string
	Backend   api.Backend
}

type backendKey struct{ ServiceID, TaskID string }

// commit ends a batch of frames and tells the node that its state is complete as of the store index Index.
// Number counts the commits of a session, starting at 1. The node acknowledges a commit by sending back its
// number.
type commit struct {
	Index  uint64
	Number uint64
	// Quiet is true if the commit removes no load balancer backend and therefore needs no acknowledgment.
	Quiet bool `json:",omitempty"`
}

// appendFrame appends the encoded commit frame to b. It encodes by hand for speed, because every node gets a
// commit for each change, and the generic encode function would inspect all fields of a leaderFrame.
func (c commit) appendFrame(b []byte) []byte {
	b = strconv.AppendUint(append(b, `{"Commit":{"Index":`...), c.Index, 10)
	b = strconv.AppendUint(append(b, `,"Number":`...), c.Number, 10)
	if c.Quiet {
		b = append(b, `,"Quiet":true`...)
	}
	return append(b, "}}\n"...)
}

// call asks the node to run a method. The node sends the output in a separate request to PathCall + ID, or in
// an Answer frame if Inline is set.
type call struct {
	ID     string
	Method string
	Args   json.RawMessage
	Inline bool `json:",omitempty"`
}

// nodeFrame is a frame that a node sends to the leader. Only one field is set in each frame.
type nodeFrame struct {
	Hello *Hello `json:",omitempty"`
	// Has is sent with the first Hello. It is the digest of the state that the node kept from an earlier session.
	Has    *digest       `json:",omitempty"`
	Beat   bool          `json:",omitempty"`
	Period time.Duration `json:",omitempty"` // Period is the new heartbeat period that the node uses.
	// Interval is the time between two heartbeats. It is sent together with Period; see the timing type.
	Interval time.Duration `json:",omitempty"`
	// Metered is true if the node uses the heartbeat mode for metered connections. It is sent together with Period.
	Metered bool            `json:",omitempty"`
	Report  *api.TaskReport `json:",omitempty"`
	Answer  *nodeAnswer     `json:",omitempty"`
	// Applied is the number of a commit that the node has applied. From then on, the node routes new
	// connections only to the tasks in that commit's state.
	Applied uint64 `json:",omitempty"`
	// Usage holds the latest resource usage metrics of tasks whose service is autoscaled.
	Usage   []api.TaskUsage `json:",omitempty"`
	Clients *clients        `json:",omitempty"` // Clients is sent with the first Hello, and again whenever it changes.
	// Wake lists the IDs of services that are scaled to zero and that a client is trying to connect to.
	Wake []string `json:",omitempty"`
	// HeldPorts replaces the list of used ports that the node sent previously.
	HeldPorts *api.HeldPorts `json:",omitempty"`
	Renew     *renewal       `json:",omitempty"`
	// Claim is the proof of leadership from other managers that have replaced this leader. Sending it ends
	// the session.
	Claim []byte `json:",omitempty"`
}

// clients lists the IDs of all services that clients have connected to through a node, or contains AnyService.
type clients struct{ Services []string }

// Hello describes a node. It is the first frame that a node sends, and the node sends it again whenever the
// description changes.
type Hello struct {
	Description swarm.NodeDescription
	Addr        string     // Addr is the host:port at which other nodes reach this node's TLS port.
	DataPath    string     // DataPath is the IP address at which tunnels to this node terminate.
	Second      api.Second `json:",omitzero"`
	// Networkless is the reason why tasks on this node cannot use networks. It is empty if tasks can use networks.
	Networkless     string         `json:",omitempty"`
	NetworklessCode api.ReasonCode `json:",omitempty"`
	Features        []api.Feature  `json:",omitempty"`
	// Ranges are IP address ranges that the cluster's networks should not use.
	Ranges    []api.Range `json:",omitempty"`
	WireGuard api.WireGuard
	HostAddrs []api.HostAddr `json:",omitempty"` // HostAddrs lists the IP addresses of the node's interfaces that are up.
	HeldAddrs []api.HeldAddr `json:",omitempty"`
	// Endpoints are the external addresses of the node's TLS port, at which other nodes of the WireGuard
	// network may be able to reach it; see api.NodeUnderlay.
	Endpoints []netip.AddrPort `json:",omitempty"`
	// EngineError is the reason why the node cannot run tasks. It is empty if the node can run tasks.
	EngineError string `json:",omitempty"`
	// EngineSilent is the reason why the node should temporarily get no new tasks. It is empty if the node
	// can accept new tasks.
	EngineSilent string `json:",omitempty"`
	// LiveTasks is set only together with EngineError or EngineSilent; see api.Node.
	LiveTasks []string `json:",omitempty"`
	// Machine identifies the host.
	Machine api.Machine `json:",omitzero"`
	// HungMounts lists the volume names and host paths whose file system does not respond.
	HungMounts []string `json:",omitempty"`
	// WrittenFiles lists the folders of project files that containers have written to; see api.Node.
	WrittenFiles []string `json:",omitempty"`

	isFirst bool // The leader sets isFirst for the first Hello of a daemon that has just started.
}

// nodeBeat is the encoded heartbeat of a node, which is the frame that the leader reads most often.
var nodeBeat = []byte(`{"Beat":true}`)

// appendFrame appends the JSON of a frame. Older nodes cannot read ranges of ports, so a frame has them only if it would
// otherwise be too large for any node.
func appendFrame(out []byte, frame any) ([]byte, error) {
	return rangejson.Append(out, frame, maxFrame-len("\n"))
}

// frameReader reads frames of bounded size.
type frameReader struct{ s *bufio.Scanner }

func newFrameReader(r io.Reader) *frameReader {
	s := bufio.NewScanner(r)
	s.Buffer(make([]byte, 0, 4<<10), maxFrame)
	return &frameReader{s}
}

// next decodes one frame into v, or returns io.EOF.
func (f *frameReader) next(v any) error {
	if !f.s.Scan() {
		if err := f.s.Err(); err != nil {
			return fmt.Errorf("read frame: %w", err)
		}
		return io.EOF
	}
	if n, ok := v.(*nodeFrame); ok && bytes.Equal(f.s.Bytes(), nodeBeat) {
		n.Beat = true
		return nil
	}
	if err := rangejson.Unmarshal(f.s.Bytes(), v); err != nil {
		return fmt.Errorf("decode frame: %w", err)
	}
	return nil
}

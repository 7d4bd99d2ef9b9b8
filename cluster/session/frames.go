// Package session has both ends of the stream between a node and the leader. The
// node connects; the leader sends the node's complete desired state and then its
// changes, and the node sends what it observes.
//
// On the wire, a session is a stream of JSON frames, one per line, in both directions;
// see stream.go. A frame has at most one object, so its size does not depend on
// the size of the cluster; lists are streamed.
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

	"shoal/internal/api"
	"shoal/internal/leanjson"
	"shoal/internal/secret"
)

// maxFrame bounds a frame, in bytes. The largest possible object is one raft entry
// (512 KiB); the rest is for the frame around it.
const maxFrame = 1 << 20

// Paths of the requests that a node sends.
const (
	PathSession = "/shoal/session"
	PathCall    = "/shoal/session/call/" // followed by the ID of the call
)

// LeaderHeader is the header in which a manager that does not lead names the
// leader: node ID, a space, and host:port.
const LeaderHeader = "Shoal-Leader"

// leaderFrame is a frame from the leader. One field is set.
type leaderFrame struct {
	Welcome      *welcome       `json:",omitempty"`
	Heartbeat    time.Duration  `json:",omitempty"` // the new heartbeat period
	Interval     time.Duration  `json:",omitempty"` // with it: see timing
	Metered      bool           `json:",omitempty"` // with it, too
	Beat         bool           `json:",omitempty"`
	Claim        []byte         `json:",omitempty"` // replaces that of the welcome
	Node         *api.Node      `json:",omitempty"`
	Trust        *api.Trust     `json:",omitempty"`
	Revision     *api.Revision  `json:",omitempty"`
	RevisionGone string         `json:",omitempty"`
	Task         *task          `json:",omitempty"`
	TaskGone     string         `json:",omitempty"`
	Network      *api.Network   `json:",omitempty"`
	NetworkGone  string         `json:",omitempty"`
	Endpoint     *api.Endpoint  `json:",omitempty"` // without its backends
	EndpointGone string         `json:",omitempty"`
	Backend      *backend       `json:",omitempty"`
	BackendGone  *backendKey    `json:",omitempty"`
	Remote       *api.Remote    `json:",omitempty"`
	RemoteGone   string         `json:",omitempty"`
	GossipKeys   []secret.Bytes `json:",omitempty"`
	WireGuard    time.Time      `json:",omitzero"` // older WireGuard keys must be replaced
	Proxies      *proxies       `json:",omitempty"`
	ImageGC      *imageGC       `json:",omitempty"`
	ImageLimit   *uint64        `json:",omitempty"` // api.NodeState.ImageLimit
	Console      *string        `json:",omitempty"` // api.NodeState.Console
	Addresses    *addresses     `json:",omitempty"`
	Underlay     *api.Underlay  `json:",omitempty"`
	Peer         *api.Peer      `json:",omitempty"`
	PeerGone     string         `json:",omitempty"`
	File         *api.File      `json:",omitempty"`
	FileGone     string         `json:",omitempty"`
	Piece        *api.Chunk     `json:",omitempty"`
	PieceGone    string         `json:",omitempty"`
	Packed       []byte         `json:",omitempty"` // compressed frames
	Resume       bool           `json:",omitempty"` // the node has what its digest says; see digest.go
	Commit       *commit        `json:",omitempty"`
	Call         *call          `json:",omitempty"`
	Renewed      *renewal       `json:",omitempty"`
}

// welcome is the leader's first frame. A complete state follows.
type welcome struct {
	ClusterID    string
	DataPathPort uint32
	AddrPools    []netip.Prefix
	Heartbeat    time.Duration
	Interval     time.Duration `json:",omitempty"` // see timing
	Metered      bool          `json:",omitempty"`
	Features     []api.Feature `json:",omitempty"` // of the leader
	Term         uint64        `json:",omitempty"` // of raft
	Claim        []byte        `json:",omitempty"` // proves to others that it leads in that term's epoch
}

// task is an assignment without its revision, which is sent separately, once for
// all tasks.
type task struct {
	Task         *api.Task
	RegistryAuth secret.Value              `json:",omitzero"`
	ClusterAuth  secret.Value              `json:",omitzero"`
	MountAuths   map[string][]secret.Value `json:",omitempty"`
	Draining     bool                      `json:",omitempty"`
	// AllowFrom is nil if its service is gone.
	AllowFrom *string            `json:",omitempty"`
	Scope     *api.Scope         `json:",omitempty"`
	Stay      bool               `json:",omitempty"`
	PullLimit *api.OutboundLimit `json:",omitempty"`
}

// taskFrame returns the frame for an assignment.
func taskFrame(a *api.Assignment) leaderFrame {
	return leaderFrame{Task: &task{
		Task: a.Task, RegistryAuth: a.RegistryAuth, ClusterAuth: a.ClusterAuth, MountAuths: a.MountAuths, PullLimit: a.PullLimit,
		Draining: a.Draining, AllowFrom: a.AllowFrom, Scope: a.Scope, Stay: a.Stay,
	}}
}

// proxies are api.NodeState.TrustedProxies.
type proxies struct{ Subnets []netip.Prefix }

// addresses are api.NodeState.Addresses.
type addresses struct{ Held []netip.Prefix }

// imageGC is api.NodeState.ImageGC.
type imageGC struct{ Mark int }

type backend struct {
	ServiceID string
	Backend   api.Backend
}

type backendKey struct{ ServiceID, TaskID string }

// commit ends a batch of frames: the state is complete as of Index. Number counts
// the commits of a session, from 1; the node acknowledges with it.
type commit struct {
	Index  uint64
	Number uint64
	// Quiet commits remove no backend, and need no acknowledgment.
	Quiet bool `json:",omitempty"`
}

// appendFrame appends the commit's frame. Every node gets one for each change, and encode would look
// at all fields of a leaderFrame.
func (c commit) appendFrame(b []byte) []byte {
	b = strconv.AppendUint(append(b, `{"Commit":{"Index":`...), c.Index, 10)
	b = strconv.AppendUint(append(b, `,"Number":`...), c.Number, 10)
	if c.Quiet {
		b = append(b, `,"Quiet":true`...)
	}
	return append(b, "}}\n"...)
}

// call asks the node to run a method and to send the output in a request to
// PathCall + ID, or, if it is inline, as an Answer.
type call struct {
	ID     string
	Method string
	Args   json.RawMessage
	Inline bool `json:",omitempty"`
}

// nodeFrame is a frame from the node. One field is set.
type nodeFrame struct {
	Hello    *Hello          `json:",omitempty"`
	Has      *digest         `json:",omitempty"` // with the first Hello: of an earlier session
	Beat     bool            `json:",omitempty"`
	Period   time.Duration   `json:",omitempty"` // the new heartbeat period of the node
	Interval time.Duration   `json:",omitempty"` // with it: see timing
	Metered  bool            `json:",omitempty"` // with it, too
	Report   *api.TaskReport `json:",omitempty"`
	Answer   *nodeAnswer     `json:",omitempty"`
	// Applied is the number of a commit that the node has applied: it sends new
	// connections only to tasks in that state.
	Applied uint64 `json:",omitempty"`
	// Usage has the latest figures of tasks whose service follows its load.
	Usage   []api.TaskUsage `json:",omitempty"`
	Clients *clients        `json:",omitempty"` // with the first Hello, and when it has changed
	// Wake has services without tasks that a client connects to, by ID.
	Wake []string `json:",omitempty"`
	// HeldPorts replaces the node's last list.
	HeldPorts *api.HeldPorts `json:",omitempty"`
	Renew     *renewal       `json:",omitempty"`
	// Claim ends the session: it is that of managers that have replaced the leader.
	Claim []byte `json:",omitempty"`
}

// clients are all services that clients have reached through a node, by ID, or AnyService.
type clients struct{ Services []string }

// Hello describes a node. It is the first frame, and is sent again after every
// change.
type Hello struct {
	Description swarm.NodeDescription
	Addr        string     // host:port at which other nodes reach its TLS port
	DataPath    string     // address where tunnels to it end
	Second      api.Second `json:",omitzero"`
	// Networkless is the reason why tasks on this node cannot use networks; "" if
	// they can.
	Networkless string        `json:",omitempty"`
	Features    []api.Feature `json:",omitempty"`
	// Ranges are addresses that the cluster's networks should not use.
	Ranges    []api.Range `json:",omitempty"`
	WireGuard api.WireGuard
	HostAddrs []api.HostAddr `json:",omitempty"` // see api.Node
	HeldAddrs []api.HeldAddr `json:",omitempty"`
	// Endpoints are those of api.NodeUnderlay.
	Endpoints []netip.AddrPort `json:",omitempty"`
	// EngineError is the reason why the node cannot run tasks; "" if it can.
	EngineError string `json:",omitempty"`
	// EngineSilent is the reason why the node should get no new tasks for the
	// moment; "" if it may.
	EngineSilent string `json:",omitempty"`
}

// nodeBeat is the frame that a leader reads most often.
var nodeBeat = []byte(`{"Beat":true}`)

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
	if err := leanjson.Unmarshal(f.s.Bytes(), v); err != nil {
		return fmt.Errorf("decode frame: %w", err)
	}
	return nil
}

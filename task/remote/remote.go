// Package remote implements both the client and the server side of the requests that the leader sends to a node:
//
//   - reading a task's logs and running a command in a task
//   - finding out what uses a port or an IP address
//   - resolving an image name to an image
//   - reading the log of HTTP requests that the node has answered
//   - reading the resource usage of the node and its tasks
//   - forwarding a port to a task, copying its files and running a debug container
//   - running volume jobs and image builds
//   - answering the DNS challenges of a certificate authority
package remote

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/task/docker"
)

// The methods that the leader calls on a node.
var (
	logsCall  = session.Output[logsArgs]{Name: "logs"}
	portsCall = session.Question[[]api.Port, []api.PortOwner]{Name: "ports"}
	imageCall = session.Question[imageArgs, api.NodeImage]{Name: "image"}
	execCall  = session.Duplex[execArgs]{Name: "exec", IsDirect: true}
	usageCall = session.Question[session.None, api.NodeUsage]{Name: "usage"}
	// followUsageCall tells a node to send regular resource usage reports for the tasks of the given services.
	followUsageCall = session.Output[[]string]{Name: "follow-usage"}
	accessCall      = session.Output[api.AccessOptions]{Name: "access"}
	canaryCall      = session.Question[api.CanaryQuestion, api.CanaryMetrics]{Name: "canary"}
)

// answerTimeout limits how long an API request waits for nodes in a LAN when it publishes new ports or uses
// an image that is in no registry. Later answers are ignored.
const answerTimeout = time.Second

// Node runs on each node and answers the leader's requests.
type Node struct {
	Engine *docker.Engine
	// State, if set, returns the last state that the leader has sent, or nil.
	State func() *api.NodeState
	// PortOwner returns the name of the process that listens on a port, or "" if there is none. The routing
	// mesh does not count.
	PortOwner func(api.Port) (string, error)
	// SocketPorts returns the ports of all listening sockets of a protocol. PortOwner is asked only about these ports.
	SocketPorts func(protocol string) ([]uint16, error)
	// Listeners returns the ports that host processes listen on. The list includes at least every port for
	// which PortOwner finds a process.
	Listeners func() (api.HeldPorts, error)
	Usage     UsageSource
	// StoredImages has the images in this node's content store. ContentSize measures all of that store. Both are optional.
	StoredImages ImageStore
	ContentSize  func() uint64
	// FileSystem measures the file system that holds the engine's data.
	FileSystem func(context.Context) (api.FileSystem, error)
	AccessLog  AccessLog
	Volumes    Volumes
	Builder    Builder
	Images     ImageCopier
	Host       Host
	// Store is this manager's copy of the cluster state. It is nil on a worker.
	Store *store.Store
	// DNSChallenges answers the DNS queries of a certificate authority.
	DNSChallenges *dns01.Responder
	// StoredLogs answers a query of the node's log store.
	StoredLogs func(context.Context, api.LogQuery, io.Writer) error
	// Canary counts the HTTP requests that this node has routed to a canary.
	Canary func(context.Context, api.CanaryQuestion) (api.CanaryMetrics, error)
	// RouteTraffic counts the recent responses of this node's reverse proxy.
	RouteTraffic func(context.Context, api.RouteQuestion) ([]api.RouteTraffic, error)
	// SelfTest tries what users need from this node.
	SelfTest func(context.Context) api.SelfTest
	// ProxyStatus returns the state of this node's reverse proxy.
	ProxyStatus func(context.Context) (api.ProxyStatus, error)
	// Paths returns the status of the WireGuard network.
	Paths func(ctx context.Context, measure bool) (api.UnderlayStatus, error)
	// Probe returns which of the given IP addresses are used by another machine on the local network.
	Probe func(context.Context, []netip.Prefix) []api.TakenAddr
	Log   *zap.Logger
}

// Methods returns the node's remote methods that take no input stream.
func (n *Node) Methods() map[string]session.Method {
	return session.ByName(
		logsCall.Handle(n.logs),
		storedLogsCall.Handle(n.StoredLogs),
		portsCall.Handle(n.PortOwners),
		imageCall.Handle(n.image),
		usageCall.Handle(n.usage),
		followUsageCall.Handle(n.followUsage),
		accessCall.Handle(n.access),
		canaryCall.Handle(n.canary),
		routeTrafficCall.Handle(n.routeTraffic),
		proxyStatusCall.Handle(n.proxyStatus),
		selfTestCall.Handle(n.selfTest),
		probePortsCall.Handle(n.probePorts),
		dnsChallengeCall.Handle(n.serveDNSChallenge),
		diskCall.Handle(n.disk),
		historyCall.Handle(n.usageHistory),
		volumesCall.Handle(n.volumes),
		volumeJobCall.Handle(n.volumeJob),
		fileSystemCall.Handle(n.fileSystem),
		contextCall.Handle(n.contextUse),
		pathsCall.Handle(n.paths),
		hostCall.Handle(n.host),
		addressesCall.Handle(n.takenAddresses),
		imageInventoryCall.Handle(n.imageInventory),
		imageCopyCall.Handle(n.copyImage),
		imageNameCall.Handle(n.nameImage),
		imageExportCall.Handle(n.exportImage),
		imagePullCall.Handle(n.pullImage),
	)
}

// StreamMethods returns the node's remote methods that take an input stream.
func (n *Node) StreamMethods() map[string]session.StreamMethod {
	return session.ByName(execCall.Handle(n.exec), buildCall.Handle(n.build), toolCall.Handle(n.tool), stageCall.Handle(n.stage))
}

type logsArgs struct {
	TaskID  string
	Options api.LogOptions
}

// Logs reads a task's output from the node that runs it.
func Logs(ctx context.Context, s *session.Server, nodeID, taskID string, opts api.LogOptions) (io.ReadCloser, error) {
	return logsCall.Call(ctx, s, nodeID, logsArgs{taskID, opts})
}

// logs writes a task's logs in the format in which the engine returns them.
func (n *Node) logs(ctx context.Context, a logsArgs, w io.Writer) error {
	logs, tty, err := n.Engine.Logs.Logs(ctx, a.TaskID, a.Options)
	if err != nil {
		return err
	}
	defer logs.Close()
	// Start the answer with an empty write, because the first log line may take a long time to arrive.
	if _, err := w.Write(nil); err != nil {
		return err
	}
	return copyMatching(w, logs, tty, a.Options)
}

type imageArgs struct {
	Name string
	IDs  []string
}

// image returns which image a name refers to on this node.
func (n *Node) image(ctx context.Context, a imageArgs) (api.NodeImage, error) {
	image, err := n.Engine.Images.Image(ctx, a.Name, a.IDs)
	if err != nil || n.StoredImages == nil {
		return image, err
	}
	if byID := n.StoredImages.Image(a.Name); image.ID == "" && byID.ID != "" {
		image.ID, image.Platform, image.Volumes = byID.ID, byID.Platform, byID.Volumes
	}
	stored := n.StoredImages.Held(a.IDs)
	for _, id := range a.IDs {
		if stored[id].Stored && !slices.Contains(image.Held, id) {
			image.Held = append(image.Held, id)
		}
	}
	return image, nil
}

// Nodes sends requests to all connected nodes at once.
type Nodes struct {
	Sessions *session.Server
	Store    *store.Store
	Log      *zap.Logger
	// Manifests is optional. Without it, nodes do not download images that are pinned by digest from each other.
	Manifests Manifests

	images imageAnswers
	turns  imageTurns
	zones  zoneTurns
	copies runningCopies
}

// askAll calls a method on all nodes, or on the nodes listed in only. It returns the answers that arrived
// before the timeout, keyed by node ID.
func askAll[In, Out any](ctx context.Context, n *Nodes, q session.Question[In, Out], in In, only ...string) map[string]Out {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+n.Sessions.Delay(only...))
	defer cancel()
	found, err := q.Ask(ctx, n.Sessions, in, only...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]Out, len(found))
	for nodeID, a := range found {
		if a.Err != nil {
			n.Log.Warn("a node did not answer", zap.String("node", nodeID), zap.String("question", q.Name), zap.Error(a.Err))
			continue
		}
		answers[nodeID] = a.Value
	}
	return answers
}

// canary returns the metrics of the HTTP requests that this node's reverse proxy has routed to a canary.
func (n *Node) canary(ctx context.Context, q api.CanaryQuestion) (api.CanaryMetrics, error) {
	return n.Canary(ctx, q)
}

// CanaryFigures implements control.CanaryReader.
func (n *Nodes) CanaryFigures(ctx context.Context, q api.CanaryQuestion) map[string]api.CanaryMetrics {
	return askAll(ctx, n, canaryCall, q)
}

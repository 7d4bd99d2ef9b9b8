// Package remote contains the requests of the leader to a node's engine, and both ends
// of them: reading a task's output, running a command in a task, finding the owner of a
// port or an address, and the image that a name refers to, reading the HTTP requests that the node answered,
// asking what the node and its tasks use, jobs with volumes, and builds.
package remote

import (
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/session"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/task/docker"
)

// The methods that the leader calls on a node.
const (
	methodLogs  = "logs"
	methodPorts = "ports"
	methodImage = "image"
	methodExec  = "exec"
	methodUsage = "usage"
	// methodFollow has a node report on the usage of some services' tasks.
	methodFollow = "follow-usage"
	methodAccess = "access"
	methodCanary = "canary"
)

// answerTimeout bounds how long a request with new published ports, or with an image
// that no registry has, waits for nodes in a LAN. Later answers are ignored.
const answerTimeout = time.Second

// Node answers the leader's requests on a node.
type Node struct {
	Engine *docker.Executor
	// PortOwner returns the name of the process other than the mesh that listens on a
	// port; "" if none does.
	PortOwner func(api.Port) (string, error)
	// Listeners returns at least the ports for which PortOwner finds one.
	Listeners func() (api.HeldPorts, error)
	Usage     UsageSource
	// FileSystem measures the one with the engine's data.
	FileSystem func(context.Context) (api.FileSystem, error)
	AccessLog  AccessLog
	Volumes    Volumes
	Builder    Builder
	// Canary counts the HTTP requests that this node led to a new version.
	Canary func(context.Context, api.CanaryQuestion) (api.CanaryFigures, error)
	// Paths returns the status of the WireGuard network.
	Paths func(ctx context.Context, measure bool) (api.UnderlayStatus, error)
	// Probe returns those of some addresses that another machine on the link has.
	Probe func(context.Context, []netip.Prefix) []api.TakenAddr
	Log   *zap.Logger
}

// Methods returns the methods without input.
func (n *Node) Methods() map[string]session.Method {
	return map[string]session.Method{
		methodLogs: n.logs, methodPorts: n.portOwners, methodImage: n.image, methodUsage: n.usage, methodFollow: n.followUsage,
		methodAccess: n.access, methodCanary: n.canary, methodDisk: n.disk, methodHistory: n.usageHistory,
		methodVolumes: n.volumes, methodVolumeJob: n.volumeJob, methodFileSystem: n.fileSystem, methodContext: n.contextUse, methodPaths: n.paths,
		methodAddresses: n.takenAddresses,
	}
}

// StreamMethods returns the methods with input.
func (n *Node) StreamMethods() map[string]session.StreamMethod {
	return map[string]session.StreamMethod{methodExec: n.exec, methodBuild: n.build}
}

type logsArgs struct {
	TaskID  string
	Options api.LogOptions
}

// Logs reads a task's output from the node that runs it.
func Logs(ctx context.Context, s *session.Server, nodeID, taskID string, opts api.LogOptions) (io.ReadCloser, error) {
	return s.Call(ctx, nodeID, methodLogs, logsArgs{taskID, opts})
}

// logs writes a task's output in its engine's format.
func (n *Node) logs(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var a logsArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return err
	}
	logs, _, err := n.Engine.Logs(ctx, a.TaskID, a.Options)
	if err != nil {
		return err
	}
	defer logs.Close()
	if _, err := w.Write(nil); err != nil { // the first line may take long to arrive
		return err
	}
	_, err = io.Copy(w, logs)
	return err
}

type imageArgs struct {
	Name string
	IDs  []string
}

// image writes which image a name refers to on this node.
func (n *Node) image(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var a imageArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return err
	}
	found, err := n.Engine.Image(ctx, a.Name, a.IDs)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(found)
}

// Nodes sends requests to all connected nodes at once.
type Nodes struct {
	Sessions *session.Server
	Store    *store.Store
	Log      *zap.Logger
	// Manifests is optional: without it, nodes do not get images with a digest from each other.
	Manifests Manifests

	images imageAnswers
	turns  imageTurns
	zones  zoneTurns
}

// askAll returns the answers that arrived in time, by node. It asks all nodes, or only some.
func askAll[T any](ctx context.Context, n *Nodes, method string, args any, only ...string) map[string]T {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+n.Sessions.Delay(only...))
	defer cancel()
	found, err := n.Sessions.Ask(ctx, method, args, only...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]T, len(found))
	for nodeID, a := range found {
		var answer T
		if a.Err == nil {
			a.Err = json.Unmarshal(a.Value, &answer)
		}
		if a.Err != nil {
			n.Log.Warn("a node did not answer", zap.String("node", nodeID), zap.String("question", method), zap.Error(a.Err))
			continue
		}
		answers[nodeID] = answer
	}
	return answers
}

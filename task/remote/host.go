package remote

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

var (
	hostCall  = session.Question[api.HostRequest, api.HostStatus]{Name: "host"}
	stageCall = session.Duplex[api.ReleaseFile]{Name: "stage-release"}
)

// hostTimeout leaves a node time to ask systemd and the package manager.
const hostTimeout = 20 * time.Second

// Host upgrades this node's daemon and reboots its host; see package host.
type Host interface {
	Answer(ctx context.Context, request api.HostRequest) (api.HostStatus, error)
	Stage(ctx context.Context, file api.ReleaseFile, content io.Reader) error
}

func (n *Node) host(ctx context.Context, request api.HostRequest) (api.HostStatus, error) {
	status, err := n.Host.Answer(ctx, request)
	if request.RunID != "" {
		proxyCtx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		status.Proxy, _ = n.proxyStatus(proxyCtx, session.None{}) // A proxy that does not answer passes no health check.
	}
	if n.Store != nil {
		status.Applied = n.Store.View().Index
	}
	return status, err
}

func (n *Node) stage(ctx context.Context, file api.ReleaseFile, input io.ReadCloser, w io.Writer) error {
	// The leader sends the input only after the answer has begun.
	if _, err := w.Write(nil); err != nil {
		return err
	}
	return n.Host.Stage(ctx, file, io.LimitReader(input, file.Size))
}

// AskHost implements control.Hosts.
func (n *Nodes) AskHost(ctx context.Context, nodeID string, request api.HostRequest) (api.HostStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	return hostCall.AskNode(ctx, n.Sessions, nodeID, request)
}

// StageOn implements control.Hosts.
func (n *Nodes) StageOn(ctx context.Context, nodeID string, file api.ReleaseFile, content io.Reader) error {
	stream, err := stageCall.Open(ctx, n.Sessions, nodeID, file)
	if err != nil {
		return err
	}
	var sender sync.WaitGroup
	defer sender.Wait()
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { _ = stream.Close() })()
	sender.Go(func() { _, _ = io.Copy(stream, content) }) // The node's answer says why it stopped reading.
	_, err = io.Copy(io.Discard, stream)
	return err
}

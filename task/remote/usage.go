package remote

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// usageTimeout limits how long a node may take to measure its resource usage.
	usageTimeout = 2 * time.Second
	// followCheck is how often the leader checks whether the set of services that need usage reports has
	// changed. followAgain is how often the leader repeats its request for reports, because a node may have
	// restarted. Nodes forget the request after a minute.
	followCheck = time.Second
	followAgain = 10 * time.Second
	// followCalls limits how many nodes are asked at a time.
	followCalls = 16
)

// UsageSource measures the resource usage of a node and its tasks.
type UsageSource interface {
	Sample(ctx context.Context) api.NodeUsage
	// Follow selects the services for whose tasks the node automatically sends usage reports.
	Follow(services []string)
	History(api.UsageHistoryQuestion) (api.NodeUsageHistory, error)
}

// usage returns the resource usage of this node and its tasks.
func (n *Node) usage(ctx context.Context, _ session.None) (api.NodeUsage, error) {
	return n.Usage.Sample(ctx), nil
}

func (n *Node) followUsage(_ context.Context, services []string, w io.Writer) error {
	n.Usage.Follow(services)
	_, err := w.Write(nil)
	return err
}

// NodeUsage implements control.UsageReader.
func (n *Nodes) NodeUsage(ctx context.Context, nodeIDs []string) map[string]api.NodeFigures {
	if len(nodeIDs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	found, err := usageCall.Ask(ctx, n.Sessions, session.None{}, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodeFigures, len(found))
	for id, a := range found {
		f := api.NodeFigures{ID: id, Usage: &a.Value}
		if a.Err != nil {
			f.Usage, f.Error = nil, whyNoUsage(ctx, id, a.Err)
		}
		answers[id] = f
	}
	return answers
}

// withoutNodeID returns the text of an error for a caller that prints the node's name in front of it.
func withoutNodeID(err error, nodeID string) string {
	if reason := api.ReasonOf(err); reason.Code == api.ReasonNodeNotConnected && reason.Name == nodeID {
		return session.NotConnected
	}
	return err.Error()
}

func whyNoUsage(ctx context.Context, nodeID string, err error) string {
	if ctx.Err() != nil {
		return fmt.Sprintf("no answer within %s", usageTimeout)
	}
	return withoutNodeID(err, nodeID)
}

// FollowUsage tells the nodes to report the resource usage of the tasks of autoscaled services. It runs until
// ctx is canceled, which happens when this manager stops being the leader.
func (n *Nodes) FollowUsage(ctx context.Context) error {
	type request struct {
		services []string
		at       time.Time
	}
	var (
		last = map[string]request{} // by node ID
		seen uint64                 // index of the cluster state that was last checked
		all  time.Time              // when the cluster state was last checked
	)
	changes := n.Store.Watch(api.KindService)
	defer changes.Close()
	for {
		changes.Take()
		if len(last) == 0 && !hasAutoscaledService(n.Store.View()) {
			select {
			case <-ctx.Done():
			case <-changes.Ready():
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.Next(followCheck):
		}
		v, now := n.Store.View(), time.Now()
		if v.Index == seen && now.Sub(all) < followAgain/2 {
			continue
		}
		seen, all = v.Index, now
		wanted := autoscaledServicesByNode(v)
		var calls errgroup.Group
		calls.SetLimit(followCalls)
		for id, services := range wanted {
			if r := last[id]; slices.Equal(r.services, services) && now.Sub(r.at) < followAgain {
				continue
			}
			last[id] = request{services, now}
			calls.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, usageTimeout)
				defer cancel()
				out, err := followUsageCall.Call(ctx, n.Sessions, id, services)
				if err != nil {
					n.Log.Debug("a node does not report what its tasks use", zap.String("node", id), zap.Error(err))
					return nil // The node is asked again later.
				}
				return out.Close()
			})
		}
		_ = calls.Wait()
		for id := range last {
			if wanted[id] == nil {
				delete(last, id)
			}
		}
	}
}

// autoscaledServicesByNode returns, for each node, the IDs of the autoscaled services that have tasks on that node.
func autoscaledServicesByNode(v *store.View) map[string][]string {
	out := map[string][]string{}
	for s := range v.Services.All() {
		if _, ok := s.Spec.Labels[api.AutoscaleLabel]; !ok {
			continue
		}
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if t.NodeID != "" && !api.Terminal(t.Status.State) && !slices.Contains(out[t.NodeID], s.ID) {
				out[t.NodeID] = append(out[t.NodeID], s.ID)
			}
		}
	}
	return out
}

func hasAutoscaledService(v *store.View) bool {
	for s := range v.Services.All() {
		if _, ok := s.Spec.Labels[api.AutoscaleLabel]; ok {
			return true
		}
	}
	return false
}

// historyCall asks a node for the resource usage of its tasks during the last hour.
var historyCall = session.Question[api.UsageHistoryQuestion, api.NodeUsageHistory]{Name: "usage-history"}

func (n *Node) usageHistory(_ context.Context, q api.UsageHistoryQuestion) (api.NodeUsageHistory, error) {
	return n.Usage.History(q)
}

// UsageHistory implements control.UsageReader.
func (n *Nodes) UsageHistory(ctx context.Context, q api.UsageHistoryQuestion, nodeIDs []string) map[string]api.NodeUsageHistory {
	if len(nodeIDs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	found, err := historyCall.Ask(ctx, n.Sessions, q, nodeIDs...)
	if err != nil {
		n.Log.Error("cannot ask the nodes", zap.Error(err))
	}
	answers := make(map[string]api.NodeUsageHistory, len(found))
	for id, a := range found {
		if a.Err != nil { // Log only at debug level: the caller learns which nodes are missing, and may ask every few seconds.
			n.Log.Debug("a node did not return its usage history", zap.String("node", id), zap.Error(a.Err))
			continue
		}
		answers[id] = a.Value
	}
	return answers
}

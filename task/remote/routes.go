package remote

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

var routeTrafficCall = session.Question[api.RouteQuestion, []api.RouteTraffic]{Name: "route-traffic"}

func (n *Node) routeTraffic(ctx context.Context, q api.RouteQuestion) ([]api.RouteTraffic, error) {
	if n.RouteTraffic == nil {
		return nil, nil
	}
	return n.RouteTraffic(ctx, q)
}

// RouteTraffic implements control.TrafficReader. It logs no errors, because the leader asks regularly.
func (n *Nodes) RouteTraffic(ctx context.Context, q api.RouteQuestion, nodeIDs []string) map[string][]api.RouteTraffic {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+n.Sessions.Delay(nodeIDs...))
	defer cancel()
	found, _ := routeTrafficCall.Ask(ctx, n.Sessions, q, nodeIDs...)
	answers := make(map[string][]api.RouteTraffic, len(found))
	for nodeID, a := range found {
		if a.Err == nil {
			answers[nodeID] = a.Value
		}
	}
	return answers
}

var proxyStatusCall = session.Question[session.None, api.ProxyStatus]{Name: "proxy-status"}

func (n *Node) proxyStatus(ctx context.Context, _ session.None) (api.ProxyStatus, error) {
	if n.ProxyStatus == nil {
		return api.ProxyStatus{}, nil
	}
	return n.ProxyStatus(ctx)
}

// ProxyStatuses implements control.TrafficReader.
func (n *Nodes) ProxyStatuses(ctx context.Context, nodeIDs []string) map[string]api.ProxyStatus {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout+n.Sessions.Delay(nodeIDs...))
	defer cancel()
	found, _ := proxyStatusCall.Ask(ctx, n.Sessions, session.None{}, nodeIDs...)
	statuses := make(map[string]api.ProxyStatus, len(found))
	for nodeID, a := range found {
		statuses[nodeID] = a.Value
	}
	return statuses
}

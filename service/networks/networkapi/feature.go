package networkapi

import (
	"context"
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/network/plugin"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the definition (feature.Feature) that adds the operations on cluster networks to the daemon.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Handle(endpoint.Networks, handleList),
			feature.Handle(endpoint.Network, handleGet),
			feature.Submit(endpoint.CreateNetwork, handleCreate),
			feature.Handle(endpoint.PruneNetworks, handlePrune),
			feature.Act(endpoint.EnableIPv6, EnableIPv6),
			feature.Act(endpoint.DisableIPv6, DisableIPv6),
			feature.Submit(endpoint.SetDefaultIPv6, SetDefaultIPv6),
			feature.Act(endpoint.RemoveNetwork, Remove),
		},
		NodeCalls: []feature.NodeCall{
			feature.AnswerFromNode(plugin.AttachCall, answerAttach),
			feature.AnswerFromNode(plugin.DetachCall, answerDetach),
			feature.AnswerFromNode(plugin.NameCall, answerName),
		},
		Jobs: []feature.Job{{Name: "IPv6 subnets", Run: ReleaseFormerIPv6}},
	}
}

func handleList(_ context.Context, c *control.Control, in feature.Query[endpoint.NetworkFilter]) ([]network.Summary, error) {
	return List(c, in.Params.Filters)
}

func handleGet(_ context.Context, c *control.Control, in feature.Query[endpoint.NetworkParams]) (endpoint.NetworkWithStatus, error) {
	var (
		verbose bool
		err     error
	)
	if text := in.Params.Verbose; text != "" {
		if verbose, err = parse.BasicBool(text); err != nil {
			return endpoint.NetworkWithStatus{}, control.Invalid("invalid value for %s: %s", "verbose", text)
		}
	}
	n, err := Get(c, in.Ref, verbose)
	if err != nil {
		return endpoint.NetworkWithStatus{}, err
	}
	status, err := StatusOf(c, n.ID)
	return endpoint.NetworkWithStatus{Inspect: n, Status: status}, err
}

func handleCreate(ctx context.Context, c *control.Control, req network.CreateRequest) (network.CreateResponse, error) {
	id, err := Create(ctx, c, req)
	if err != nil {
		return network.CreateResponse{}, err
	}
	out := network.CreateResponse{ID: id, Warning: NodeLocalWarning(req)}
	if unused := UnusedOptions(req); len(unused) > 0 {
		out.Warning = "these options have no effect on overlay networks: " + strings.Join(unused, ", ")
	}
	return out, nil
}

func handlePrune(ctx context.Context, c *control.Control, in feature.Query[endpoint.NetworkFilter]) (network.PruneReport, error) {
	removed, err := Prune(ctx, c, in.Params.Filters)
	return network.PruneReport{NetworksDeleted: removed}, err
}

func answerAttach(ctx context.Context, c *control.Control, nodeID string, p plugin.Place) (netip.Prefix, error) {
	return Attach(ctx, c, nodeID, p.NetworkID, p.Addr)
}

func answerDetach(ctx context.Context, c *control.Control, nodeID string, p plugin.Place) (rpc.None, error) {
	return rpc.None{}, Detach(ctx, c, nodeID, p.NetworkID, p.Addr)
}

func answerName(ctx context.Context, c *control.Control, nodeID string, n plugin.NamedPlace) (rpc.None, error) {
	return rpc.None{}, SetContainerNames(ctx, c, nodeID, n.NetworkID, n.Addr, n.Names)
}

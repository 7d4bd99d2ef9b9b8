package serviceapi

import (
	"context"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the module that provides shoal's additions to Docker's service API. The endpoints for logs
// and commands are streams, and the API server handles them itself.
func Feature(newRegistries func() Registries) feature.Feature {
	updateImages := func(ctx context.Context, c *control.Control) error {
		return FollowImages(ctx, c, newRegistries())
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Handle(endpoint.Explain, handleExplain),
			feature.Handle(endpoint.Overview, handleOverview),
			feature.Handle(endpoint.StandingWarnings, handleStandingWarnings),
			feature.Handle(endpoint.Usage, handleUsage),
			feature.Handle(endpoint.UsageHistory, handleUsageHistory),
			feature.Handle(endpoint.DiskUsage, handleDisk),
			feature.Show(endpoint.RebalanceStatus, Moving),
			feature.Handle(endpoint.Rebalance, handleRebalance),
			feature.Find(endpoint.ServiceHistory, History),
			feature.Handle(endpoint.RollBackService, handleRollback),
			feature.Handle(endpoint.PromoteCanary, handlePromote),
			feature.Find(endpoint.JobRuns, Runs),
			feature.Act(endpoint.RunJob, Run),
			feature.Handle(endpoint.PullForService, Pull),
			feature.Act(endpoint.CheckRunCommand, handleCheckRunCommand),
			feature.Submit(endpoint.DryRunServices, Preview),
			feature.Show(endpoint.Quotas, Quotas),
			feature.Submit(endpoint.SetQuota, handleSetQuota),
			feature.Find(endpoint.Quota, Quota),
			feature.Act(endpoint.RemoveQuota, RemoveQuota),
		},
		NodeCalls: []feature.NodeCall{feature.Answer(TargetsCall, answerTargets)},
		Jobs: []feature.Job{
			{Name: "canaries", Run: FollowCanaries},
			{Name: "image updates", Run: updateImages},
		},
	}
}

func handleExplain(ctx context.Context, c *control.Control, in feature.Query[endpoint.ExplainParams]) (api.Explanation, error) {
	if in.Params.From != "" {
		return ExplainConnection(c, in.Params.From, in.Ref)
	}
	return ExplainWithProbes(ctx, c, in.Ref)
}

// ExplainWithProbes is like Explain, but also asks the nodes whether the service's tasks listen on their ports.
func ExplainWithProbes(ctx context.Context, c *control.Control, ref string) (api.Explanation, error) {
	e, err := Explain(c, ref)
	if err == nil {
		e.SetNotes(withProbedPorts(ctx, c, ref, e.CodedNotes))
	}
	return e, err
}

func handleOverview(_ context.Context, c *control.Control, in feature.Query[endpoint.ServiceFilter]) (api.Overview, error) {
	return Overview(c, in.Params.Service)
}

// handleUsage returns the resource usage of the cluster's nodes and tasks.
func handleUsage(ctx context.Context, c *control.Control, in feature.Query[endpoint.ServiceFilter]) (api.ClusterUsage, error) {
	return Usage(ctx, c, in.Params.Service)
}

// handleUsageHistory returns the resource usage of services over the last hour or day.
func handleUsageHistory(ctx context.Context, c *control.Control, in feature.Query[endpoint.HistoryParams]) (api.UsageHistory, error) {
	if in.Params.Day {
		return usageOver(ctx, c, in.Params.Service, api.LongHistorySpan, api.LongHistoryStep)
	}
	return UsageHistory(ctx, c, in.Params.Service)
}

// handleDisk returns the disk usage of the cluster's nodes.
func handleDisk(ctx context.Context, c *control.Control, in feature.Query[endpoint.DiskParams]) (api.ClusterDisk, error) {
	return Disk(ctx, c, in.Params.Nodes)
}

func handleRebalance(ctx context.Context, c *control.Control, in feature.Query[endpoint.RebalanceParams]) (api.Rebalance, error) {
	return Rebalance(ctx, c, in.Params.Services, in.Params.DryRun)
}

// handleRollback rolls a service back to any stored revision. Docker's API can only roll back to the previous
// spec, with a parameter of the update request.
func handleRollback(
	ctx context.Context, c *control.Control, in feature.Query[endpoint.ServiceRollbackParams],
) (swarm.ServiceUpdateResponse, error) {
	version, err := feature.ParseVersion("service", in.Params.Version)
	if err != nil {
		return swarm.ServiceUpdateResponse{}, err
	}
	if in.Params.To == "" {
		return swarm.ServiceUpdateResponse{}, control.Invalid("the revision to roll back to is missing: use to=NUMBER or to=NAME")
	}
	if err := Update(ctx, c, in.Ref, UpdateRequest{Rollback: true, Version: version, To: in.Params.To}); err != nil {
		return swarm.ServiceUpdateResponse{}, err
	}
	return swarm.ServiceUpdateResponse{Warnings: append(DomainWarnings(c, in.Ref), Warnings(ctx, c, in.Ref)...)}, nil
}

// handlePromote applies the changes of a canary to its stable service.
func handlePromote(ctx context.Context, c *control.Control, in feature.Query[endpoint.PromoteParams]) (swarm.ServiceUpdateResponse, error) {
	if err := Promote(ctx, c, in.Ref, in.Params.Canary); err != nil {
		return swarm.ServiceUpdateResponse{}, err
	}
	return swarm.ServiceUpdateResponse{Warnings: Warnings(ctx, c, in.Ref)}, nil
}

// handleCheckRunCommand confirms to a client that the service exists and that the leader supports one-off
// commands (endpoint.RunCommand). A separate check is needed because a daemon without that endpoint reads the
// whole request before it rejects it, and a streamed request never ends.
func handleCheckRunCommand(_ context.Context, c *control.Control, ref string) error {
	_, err := control.FindService(c.Visible(), ref)
	return err
}

func handleSetQuota(ctx context.Context, c *control.Control, change api.QuotaChange) (endpoint.Warnings, error) {
	warnings, err := SetQuota(ctx, c, change)
	return endpoint.Warnings{Warnings: warnings}, err
}

// TargetsCall is the RPC with which other nodes ask the leader for the Prometheus scrape targets. The request
// body is the IP address that Prometheus's request came from.
var TargetsCall = rpc.Call[netip.Addr, []api.TargetGroup]{
	Path: "/shoal/targets", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable address",
}

func answerTargets(_ context.Context, c *control.Control, from netip.Addr) ([]api.TargetGroup, error) {
	return Targets(c, from), nil
}

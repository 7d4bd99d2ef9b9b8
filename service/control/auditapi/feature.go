// Package auditapi connects the audit log (package cluster/audit) to the API and to the leader.
package auditapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that maintains the audit log. It has no handler for
// endpoint.AuditEntries, because that response is a stream, which the API server handles itself.
func Feature(keeper *audit.Keeper, sender *audit.Sender) feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{feature.Show(endpoint.CheckAuditLog, (*control.Control).CheckAuditLog)},
		NodeCalls: []feature.NodeCall{feature.AnswerFromNode(RecordCall, answerRecord)},
		Jobs: []feature.Job{
			{Name: "audit of refused requests", Run: recordRefused},
			{Name: "audit log retention", Run: feature.WithoutControl(keeper.Run)},
			{Name: "audit log forwarding", Run: feature.WithoutControl(sender.Run)},
		},
	}
}

func recordRefused(ctx context.Context, c *control.Control) error { return c.RecordRefused(ctx) }

// RecordCall is the RPC with which nodes send their audit log entries to the leader.
var RecordCall = rpc.Call[[]api.AuditEntry, rpc.None]{
	Path: "/shoal/audit", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable entries for the audit log",
}

func answerRecord(ctx context.Context, c *control.Control, nodeID string, batch []api.AuditEntry) (rpc.None, error) {
	return rpc.None{}, c.RecordAudit(ctx, nodeID, batch)
}

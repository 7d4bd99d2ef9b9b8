package daemon

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control/auditapi"
)

// auditSendTimeout is the timeout for one attempt to send audit log entries.
const auditSendTimeout = 10 * time.Second

// auditSender returns a function that sends audit log entries to the leader.
func auditSender(leader rpc.Target) func(context.Context, []api.AuditEntry) error {
	return func(ctx context.Context, batch []api.AuditEntry) error {
		ctx, cancel := context.WithTimeout(ctx, auditSendTimeout)
		defer cancel()
		return auditapi.RecordCall.Tell(ctx, leader, batch)
	}
}

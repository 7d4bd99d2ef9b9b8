package manage

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// AddReceiver adds an alert receiver. An older leader would ignore the receiver's limits, and send it all alerts, so
// AddReceiver first checks that the cluster can have no such leader.
func AddReceiver(ctx context.Context, cluster *client.Client, r api.ReceiverRequest) (api.ReceiverSummary, error) {
	if r.HasLimits() {
		status, err := cluster.Maintenance(ctx)
		if err != nil {
			return api.ReceiverSummary{}, fmt.Errorf("check that the managers support --stack and --kind: %w", err)
		}
		if status.DataVersion < api.Version07 {
			return api.ReceiverSummary{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`a receiver with --stack or --kind needs cluster version %s: upgrade all nodes with "shoal swarm upgrade"`, api.Version07))
		}
	}
	return cluster.AddAlertReceiver(ctx, r)
}

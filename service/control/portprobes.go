package control

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// PortProber asks nodes whether running tasks accept TCP connections now.
type PortProber interface {
	// ProbePorts returns the results by task ID. The tasks of nodes that do not respond are left out.
	ProbePorts(ctx context.Context, tasks []*api.Task, ports []uint16) map[string]api.RouteProbe
}

package docker

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
)

// createFunc creates a task's container with the given log settings.
type createFunc func(container.LogConfig) (container.CreateResponse, error)

// createWithLogs creates a container with its service's log settings, or else with the cluster's default log driver.
// If the engine rejects that default, the container gets the engine's driver and a warning: a wrong option or a missing
// plugin must not keep all services from replacing their tasks.
func (lg *Logs) createWithLogs(
	ctx context.Context,
	own container.LogConfig,
	clusterDefault *swarm.Driver,
	create createFunc,
) (container.CreateResponse, error) {
	if clusterDefault == nil || own.Type != "" || len(own.Config) > 0 {
		return create(own)
	}
	made, err := create(container.LogConfig{Type: clusterDefault.Name, Config: clusterDefault.Options})
	rejection := translateError(err)
	if err == nil || ctx.Err() != nil || errdefs.IsConflict(rejection) || errdefs.IsUnavailable(rejection) {
		return made, err
	}
	made, err = create(own)
	if err == nil {
		lg.log.Warn("the engine rejects the default log driver", zap.String("driver", clusterDefault.Name), zap.Error(rejection))
		made.Warnings = append(made.Warnings, fmt.Sprintf("the swarm's default log driver %s is not used: %v", clusterDefault.Name, rejection))
	}
	return made, err
}

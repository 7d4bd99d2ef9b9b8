package daemon

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/plugin"
	"github.com/shoal-cluster/shoal/task/docker"
)

// containerPorts implements plugin.Ports. The Docker executor finds free ports, and the routing mesh forwards
// those ports to containers.
type containerPorts struct {
	*mesh
	engine *docker.Engine
	state  func() *api.NodeState
}

func (c containerPorts) Choose(ctx context.Context, want []plugin.PortRequest) (out []api.Port, err error) {
	state := c.state()
	for _, w := range want {
		p, err := c.engine.Ports.ChoosePort(ctx, state, w.Port, w.First, w.Last, out)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, nil
}

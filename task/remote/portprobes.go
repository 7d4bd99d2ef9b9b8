package remote

import (
	"context"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

var probePortsCall = session.Question[probePortsArgs, map[string]api.RouteProbe]{Name: "probe-ports"}

type probePortsArgs struct {
	Containers map[string]string // Containers maps task IDs to container IDs.
	Ports      []uint16
}

func (n *Node) probePorts(ctx context.Context, a probePortsArgs) (map[string]api.RouteProbe, error) {
	return n.Engine.Tasks.ProbePorts(ctx, a.Containers, a.Ports), nil
}

// ProbePorts implements control.PortProber. It logs no errors, because a node that does not answer is only missing from the result.
func (n *Nodes) ProbePorts(ctx context.Context, tasks []*api.Task, ports []uint16) map[string]api.RouteProbe {
	args := probePortsArgs{Containers: map[string]string{}, Ports: ports}
	nodes := map[string]bool{}
	for _, t := range tasks {
		if c := t.Status.ContainerStatus; c != nil {
			args.Containers[t.ID] = c.ContainerID
			nodes[t.NodeID] = true
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	nodeIDs := slices.Collect(maps.Keys(nodes))
	// A node has to inspect containers and may have to connect to them, which takes longer than other answers.
	ctx, cancel := context.WithTimeout(ctx, 10*answerTimeout+n.Sessions.Delay(nodeIDs...))
	defer cancel()
	answers, _ := probePortsCall.Ask(ctx, n.Sessions, args, nodeIDs...)
	found := map[string]api.RouteProbe{}
	for _, a := range answers {
		maps.Copy(found, a.Value)
	}
	return found
}

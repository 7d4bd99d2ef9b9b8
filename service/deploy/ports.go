package deploy

import (
	"context"
	"slices"

	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/cluster/endpoint"
)

// Ports says which ports of a service are known to be closed.
type Ports struct {
	Running int // Running is the number of running tasks.
	// Closed maps each TCP port on which no task listens to a message for the user.
	Closed map[uint32]string

	unchecked []uint32 // unchecked lists the ports for which the nodes gave no result.
}

// isOpen reports whether a task is known to listen on the target of a published TCP port.
func (p Ports) isOpen(target uint32) bool {
	return p.Running > 0 && p.Closed[target] == "" && !slices.Contains(p.unchecked, target)
}

// CheckPorts asks the cluster whether the tasks of a service listen on their ports.
func CheckPorts(ctx context.Context, cluster *client.Client, id string) (Ports, error) {
	e, err := cluster.Explain(ctx, id, endpoint.ExplainParams{})
	ports := Ports{Running: e.Running, Closed: map[uint32]string{}}
	for _, note := range e.AllNotes() {
		switch note.Code {
		case api.ReasonNotListening:
			ports.Closed[note.Port] = note.Text
		case api.ReasonPortUnchecked:
			ports.unchecked = append(ports.unchecked, note.Port)
		}
	}
	return ports, err
}

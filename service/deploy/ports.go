package deploy

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Ports says which ports of a service are known to be closed.
type Ports struct {
	Running int // Running is the number of running tasks.
	// Closed maps each TCP port on which no task listens to a message for the user.
	Closed map[uint32]string
}

// CheckPorts asks the cluster whether the tasks of a service listen on their ports.
func CheckPorts(ctx context.Context, cluster *client.Client, id string) (Ports, error) {
	e, err := cluster.Explain(ctx, id, endpoint.ExplainParams{})
	ports := Ports{Running: e.Running, Closed: map[uint32]string{}}
	for _, note := range e.CodedNotes {
		if note.Code == api.ReasonNotListening {
			ports.Closed[note.Port] = note.Text
		}
	}
	return ports, err
}

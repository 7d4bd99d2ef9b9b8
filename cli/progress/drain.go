package progress

import (
	"fmt"
	"io"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
)

// Drain shows the progress of draining a node. It prints a block of lines whenever the progress changes.
type Drain struct {
	out     io.Writer
	last    string
	awaited []string // the IDs of the services for which ShowStarting has already printed a message
}

// NewDrain returns a Drain that writes to out.
func NewDrain(out io.Writer) *Drain { return &Drain{out: out} }

// Show prints the progress of the drain if it has changed, and reports whether the node has no running tasks
// left. tasks must include the tasks of all nodes, because a task may be waiting for its replacement on
// another node. services maps service IDs to names.
func (d *Drain) Show(nodeID string, tasks []swarm.Task, services map[string]string) (done bool, err error) {
	left := health.LeftOn(nodeID, tasks, services)
	text := fmt.Sprintf("drain: %d tasks are left on the node", len(left))
	switch len(left) {
	case 0:
		text = "drain: no task is left on the node"
	case 1:
		text = "drain: 1 task is left on the node"
	}
	for i, t := range left {
		if i == maxLeft {
			text += fmt.Sprintf("\n  and %d more", len(left)-i)
			break
		}
		text += "\n  " + visible.Text(t.Name+": "+t.Why)
	}
	if text != d.last {
		d.last = text
		if _, err := fmt.Fprintln(d.out, text); err != nil {
			return false, err
		}
	}
	return len(left) == 0, nil
}

// maxLeft is the maximum number of remaining tasks that the drain progress lists by name.
const maxLeft = 8

// ShowStarting prints a message that the drain is waiting for a service to start on another node. The message
// is printed only once per service.
func (d *Drain) ShowStarting(outages []health.Outage, services map[string]string) error {
	for _, o := range outages {
		if o.Why != "" || slices.Contains(d.awaited, o.ServiceID) {
			continue
		}
		d.awaited = append(d.awaited, o.ServiceID)
		if _, err := fmt.Fprintf(d.out, "drain: waiting for service %s to start on another node\n", visible.Text(services[o.ServiceID])); err != nil {
			return err
		}
	}
	return nil
}

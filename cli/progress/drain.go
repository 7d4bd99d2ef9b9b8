package progress

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/visible"
)

// Drain shows the progress of draining a node, as a block of lines for each change.
type Drain struct {
	out     io.Writer
	last    string
	awaited []string // IDs of the services that ShowStarting has named
}

// NewDrain returns a Drain that writes to out.
func NewDrain(out io.Writer) *Drain { return &Drain{out: out} }

// Show prints the progress if it changed, and reports whether no task runs on the node. It needs the tasks of all
// nodes, as a task may wait for its replacement elsewhere. services maps IDs to names.
func (d *Drain) Show(nodeID string, tasks []swarm.Task, services map[string]string) (done bool, err error) {
	left := LeftOn(nodeID, tasks, services)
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

// maxLeft is how many of the remaining tasks are listed.
const maxLeft = 8

// Left is a task that is still on a node that is drained, and why.
type Left struct{ Name, Why string }

// LeftOn returns the tasks that are still on a node; see Drain.Show.
func LeftOn(nodeID string, tasks []swarm.Task, services map[string]string) (out []Left) {
	var left []swarm.Task
	for _, t := range tasks {
		if t.NodeID == nodeID && !ended(t.Status.State) {
			left = append(left, t)
		}
	}
	slices.SortFunc(left, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(services[a.ServiceID], services[b.ServiceID]), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range left {
		out = append(out, Left{taskName(t, services), waitsFor(t, tasks)})
	}
	return out
}

func taskName(t swarm.Task, services map[string]string) string {
	name := cmp.Or(services[t.ServiceID], t.ServiceID)
	if kind := t.Labels[api.OneOffLabel]; kind != "" {
		return name + "." + kind
	}
	if t.Slot == 0 {
		return name
	}
	return fmt.Sprintf("%s.%d", name, t.Slot)
}

// waitsFor returns why a task is still on the node.
func waitsFor(t swarm.Task, tasks []swarm.Task) string {
	if t.Labels[api.OneOffLabel] != "" && t.DesiredState == swarm.TaskStateComplete {
		return "its command goes on to its end"
	}
	if t.DesiredState != swarm.TaskStateRunning {
		return "stopping"
	}
	for _, next := range tasks {
		if next.ServiceID != t.ServiceID || next.Slot != t.Slot || next.ID == t.ID || t.Slot == 0 || ended(next.Status.State) {
			continue
		}
		state := "its replacement is " + string(next.Status.State)
		if why := strings.TrimSpace(next.Status.Err); why != "" {
			state += ": " + why
		}
		return state
	}
	return "waits for a replacement"
}

package alert

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

const (
	kindMemory     = "memory"
	kindNodeMemory = "node-memory"

	// killShown is how long a task that was killed for memory keeps its alert open. Further kills meanwhile send no message.
	killShown = time.Hour
	// A node's alert starts when memoryFull percent of its memory have not been available for memoryGrace, and is resolved
	// below memoryFine percent.
	memoryFull, memoryFine = 90, 85
	memoryGrace            = 5 * time.Minute
)

// memoryConditions returns a condition if the kernel has recently killed a task that had the service's current memory limit.
func (f facts) memoryConditions(s *api.Service) []condition {
	var last *api.Task
	for t := range f.view.Tasks.By(store.ByService, s.ID) {
		wasKilled := t.OneOff == nil && t.Status.State == swarm.TaskStateFailed && t.StatusReason().Code == api.ReasonOOMKilled
		if !wasKilled || f.now.Sub(t.Status.Timestamp) >= killShown || last != nil && last.Status.Timestamp.After(t.Status.Timestamp) {
			continue
		}
		if r, ok := f.view.Revisions.Get(t.Revision); ok && memoryLimit(r.Spec) == memoryLimit(s.Spec) {
			last = t
		}
	}
	if last == nil {
		return nil
	}
	name := s.Spec.Name
	summary := "a task of service " + name + " was killed on node " + control.NodeName(f.view, last.NodeID) + ", because it ran out of memory"
	c := condition{Alert: alert(kindMemory, name, summary, "", "service ps "+name), happened: last.Status.Timestamp}
	c.Reason = decide.MemoryStep(name, &swarm.Task{Spec: s.Spec.TaskTemplate, Status: last.Status}, hasStackFile(s)) // It must not be shortened.
	return []condition{c}
}

// memoryLimit returns 0 for a service without a limit.
func memoryLimit(spec swarm.ServiceSpec) int64 {
	if r := spec.TaskTemplate.Resources; r != nil && r.Limits != nil {
		return r.Limits.MemoryBytes
	}
	return 0
}

func hasStackFile(s *api.Service) bool {
	return s.Spec.Labels[api.StackLabel] != "" && s.Spec.Labels[decide.FolderLabel] == ""
}

// nodeMemory is the memory usage of a node, and of its largest task.
type nodeMemory struct {
	used, size uint64
	largest    api.TaskSample
}

// readMemory returns the memory usage of the nodes that respond, by node ID. It does not ask metered nodes.
func readMemory(ctx context.Context, c *control.Control) map[string]nodeMemory {
	if c.Usage == nil {
		return nil
	}
	var nodes []string
	for n := range c.View().Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !n.Metered() {
			nodes = append(nodes, n.ID)
		}
	}
	found := map[string]nodeMemory{}
	for id, answer := range c.Usage.NodeUsage(ctx, nodes) {
		u := answer.Usage
		if u == nil || u.MemorySize == 0 {
			continue
		}
		m := nodeMemory{used: u.Memory, size: u.MemorySize}
		if len(u.Tasks) > 0 {
			m.largest = slices.MaxFunc(u.Tasks, func(a, b api.TaskSample) int { return cmp.Compare(a.Memory, b.Memory) })
		}
		found[id] = m
	}
	return found
}

// nodeMemoryConditions returns a condition if a node has little available memory. While its usage is unknown, its alert stays open.
func (f facts) nodeMemoryConditions(n *api.Node) []condition {
	name := control.NodeName(f.view, n.ID)
	m, known := f.memory[n.ID]
	if !known {
		return []condition{{Alert: api.Alert{Kind: kindNodeMemory, Name: name}, lingers: true}}
	}
	percent := 100 * m.used / m.size
	if percent < memoryFine {
		return nil
	}
	c := condition{
		Alert: alert(kindNodeMemory, name, "node "+name+" is nearly out of memory", "", "top"),
		grace: memoryGrace, lingers: percent < memoryFull,
	}
	c.Reason = fmt.Sprintf("%d %% of %s are in use; %s", percent, units.BytesSize(float64(m.size)), f.memoryAdvice(m))
	return []condition{c}
}

// memoryAdvice names the limit that would free the most memory on a node.
func (f facts) memoryAdvice(m nodeMemory) string {
	var s *api.Service
	if t, ok := f.view.Tasks.Get(m.largest.TaskID); ok {
		s, _ = f.view.Services.Get(t.ServiceID)
	}
	if s == nil || m.largest.Memory < m.size/20 {
		return "no task uses much of it: check the other processes of the node, move tasks to other nodes, or add memory"
	}
	setting := "with 'shoal service update --limit-memory SIZE " + s.Spec.Name + "'"
	if hasStackFile(s) {
		setting = "(mem_limit or deploy.resources.limits.memory)"
	}
	change := "and has no memory limit: set one"
	if limit := memoryLimit(s.Spec); limit > 0 {
		change = "with a limit of " + units.BytesSize(float64(limit)) + ": lower the limit"
	}
	used := units.BytesSize(float64(m.largest.Memory))
	return fmt.Sprintf("the largest task, of service %s, uses %s %s %s, or add memory or nodes", s.Spec.Name, used, change, setting)
}

package fake

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/task"
)

// The methods in this file let tests control and query the fake engine. They identify tasks by ID.

// Add adds a container as an earlier daemon would have left it.
func (e *Engine) Add(clusterID, taskID string, p task.Phase) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.add(clusterID, taskID, p)
}

// Exit makes a task's container exit with the given code.
func (e *Engine) Exit(taskID string, code int) {
	e.alter(taskID, func(c *container) { c.end(code) })
}

// OOM stops a task's container as if the kernel had killed it because it ran out of memory.
func (e *Engine) OOM(taskID string) {
	e.alter(taskID, func(c *container) { c.end(137); c.OOMKilled = true })
}

// SetHealth sets the health check result of a task's container.
func (e *Engine) SetHealth(taskID string, h task.Health) {
	e.alter(taskID, func(c *container) { c.Health = h })
}

// Delete removes a task's container without notifying the watchers.
func (e *Engine) Delete(taskID string) {
	e.alter(taskID, func(c *container) { delete(e.containers, c.ID) })
}

func (e *Engine) alter(taskID string, f func(*container)) {
	if c := e.Container(taskID); c != nil {
		_ = e.change(c.ID, f) // an error means that the container was removed in the meantime
	}
}

// Away makes the engine unavailable until Back is called.
func (e *Engine) Away() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.away = true
	for _, w := range e.watchers {
		close(w.cut)
	}
	clear(e.watchers)
}

// Back makes the engine available again.
func (e *Engine) Back() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.away = false
}

// Mute makes the engine drop its events while mute is true.
func (e *Engine) Mute(mute bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mute = mute
}

// Container returns a task's container, or nil if it has none.
func (e *Engine) Container(taskID string) *task.Container {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.containers {
		if c.TaskID == taskID {
			seen := c.Container
			return &seen
		}
	}
	return nil
}

// Networks returns the IDs of the engine's networks.
func (e *Engine) Networks() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var ids []string
	for id := range e.networks {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Occupy creates a network if needed, and sets whether something other than a
// task uses it.
func (e *Engine) Occupy(network string, yes bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.networks[network], e.occupied[network] = true, yes
}

// Calls returns all calls of one method so far, as "Method task".
func (e *Engine) Calls(op string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var calls []string
	for _, c := range e.calls {
		if name, _, _ := strings.Cut(c, " "); name == op {
			calls = append(calls, c)
		}
	}
	return calls
}

// Most returns the highest number of concurrent calls of a method so far.
func (e *Engine) Most(op string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.most[op]
}

package task

import (
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// inbox collects messages for the worker's event loop. Senders never block, and the loop takes all messages
// that arrived since its last iteration. Under load, messages are therefore handled in batches, and without
// load they are handled immediately.
type inbox struct {
	kick notify.Chan

	mu   sync.Mutex
	mail messages
}

// messages is the content of an inbox.
type messages struct {
	state   *api.NodeState      // newest desired state; nil if unchanged
	online  *bool               // whether a manager is connected to this node; nil if unchanged
	link    *bool               // whether the engine is connected; nil if unchanged
	hints   map[string]struct{} // IDs of tasks whose container may have changed
	notes   map[string]string   // progress messages of image pulls, keyed by task ID
	stuck   []action            // actions that are still in progress, but give up their places in the work queues
	resume  *resumption
	results []result
	lists   []listing
	synced  []syncing
}

func newMessages() messages {
	return messages{hints: map[string]struct{}{}, notes: map[string]string{}}
}

func newInbox() *inbox {
	return &inbox{kick: notify.NewChan(), mail: newMessages()}
}

func (b *inbox) put(f func(*messages)) {
	b.mu.Lock()
	f(&b.mail)
	b.mu.Unlock()
	b.kick.Notify()
}

func (b *inbox) link(up bool) { b.put(func(m *messages) { m.link = &up }) }

func (b *inbox) hint(taskID string) { b.put(func(m *messages) { m.hints[taskID] = struct{}{} }) }

func (b *inbox) take() messages {
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.mail
	b.mail = newMessages()
	return m
}

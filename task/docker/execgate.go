package docker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// runc refuses to start a command in a frozen container, and continuous replication freezes containers every few seconds.
// So the start of a command and a pause wait for each other. A command that has started is paused with its container.

// execStartTimeout is how long the commands that are starting may delay a pause.
const execStartTimeout = 5 * time.Second

// execGate keeps the starts of commands and the pauses of their containers apart.
type execGate struct {
	mu     sync.Mutex
	holds  []*execHold
	starts []*execStart
}

type execHold struct {
	containerIDs []string
	released     chan struct{}
}

// execStart is a command that may not have started yet. Only a pause asks the engine, so other containers have no cost.
type execStart struct {
	containerID string
	isPending   func(context.Context) bool
}

// HoldExecs prepares containers for a pause. It waits for the commands that are starting in them, and makes new commands
// wait until release is called.
func (cm *Commands) HoldExecs(ctx context.Context, containerIDs []string) (release func()) {
	return cm.gate.hold(ctx, containerIDs)
}

func (g *execGate) hold(ctx context.Context, containerIDs []string) (release func()) {
	h := &execHold{containerIDs: containerIDs, released: make(chan struct{})}
	g.mu.Lock()
	g.holds = append(g.holds, h)
	starts := slices.Clone(g.starts)
	g.mu.Unlock()

	limited, cancel := context.WithTimeout(ctx, execStartTimeout)
	defer cancel()
	for _, s := range starts {
		if !slices.Contains(containerIDs, s.containerID) {
			continue
		}
		for range notify.NowAndEvery(limited, execPollInterval) {
			if !s.isPending(limited) {
				break
			}
		}
		if ctx.Err() == nil {
			g.leave(s) // A start that hangs delays only one pause.
		}
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.holds = slices.DeleteFunc(g.holds, func(other *execHold) bool { return other == h })
		close(h.released)
	}
}

// enter waits until a command may start. It needs no timeout, because each pause has a limit.
func (g *execGate) enter(ctx context.Context, s *execStart) error {
	for {
		h := g.tryEnter(s)
		if h == nil {
			return nil
		}
		select {
		case <-h.released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryEnter records a start, or returns the hold that prevents it.
func (g *execGate) tryEnter(s *execStart) *execHold {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.holds {
		if slices.Contains(h.containerIDs, s.containerID) {
			return h
		}
	}
	g.starts = append(g.starts, s)
	return nil
}

func (g *execGate) leave(s *execStart) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.starts = slices.DeleteFunc(g.starts, func(other *execStart) bool { return other == s })
}

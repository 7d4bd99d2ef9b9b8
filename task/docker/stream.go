package docker

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
)

// overlap is how far into the past a new Docker event stream starts. It covers events that occur while the
// engine sets up the stream, and small clock differences.
const overlap = 5 * time.Second

// Watch implements task.Executor.
func (e *Executor) Watch(ctx context.Context, up func(), hint func(taskID string)) error {
	c, err := e.conn.connect(ctx)
	if err != nil {
		return err
	}
	e.probes.setNotifier(hint)
	e.ends.clear()
	ctx, cancel := context.WithCancel(ctx)
	messages, errs := c.Events(ctx, events.ListOptions{
		Since: strconv.FormatInt(time.Now().Add(-overlap).Unix(), 10),
		Filters: filters.NewArgs(
			// Watch the events of all containers, not only tasks, because any container may publish a port.
			filters.Arg("type", string(events.ContainerEventType)),
			filters.Arg("event", string(events.ActionKill)),
			filters.Arg("event", string(events.ActionStart)),
			filters.Arg("event", string(events.ActionDie)),
			filters.Arg("event", string(events.ActionOOM)),
			filters.Arg("event", string(events.ActionDestroy)),
			filters.Arg("event", string(events.ActionHealthStatus)),
			filters.Arg("type", string(events.ImageEventType)),
			filters.Arg("event", string(events.ActionPush)),
		),
	})
	var pushes sync.WaitGroup // A slow image store must not delay the events of containers.
	defer func() {
		cancel()
		pushes.Wait()
		for range errs { // The channel is closed when the Docker client's goroutine has exited.
		}
	}()
	defer e.conn.beginWatch()()
	up()
	e.ports.Republished.Notify()
	for {
		select {
		case m := <-messages:
			if m.Type == events.ImageEventType {
				pushes.Go(func() { e.images.notePush(ctx, c, m.Actor.ID) })
				continue
			}
			switch m.Action {
			case events.ActionStart, events.ActionDie, events.ActionDestroy:
				e.ports.Republished.Notify()
			}
			if m.Action == events.ActionDie {
				e.conn.Exits.Notify()
			}
			if _, ours := m.Actor.Attributes[labelCluster]; !ours {
				continue
			}
			e.ends.note(&m)
			switch m.Action {
			case events.ActionKill: // The kill event arrives before the die event that the signal may cause.
				e.signals.note(m.Actor.ID, m.Actor.Attributes["signal"])
				continue
			case events.ActionStart:
				e.signals.forget(m.Actor.ID)
				continue
			case events.ActionDestroy:
				e.signals.forget(m.Actor.ID)
			}
			if id := cmp.Or(m.Actor.Attributes[labelTaskID], hookOwner(m.Actor.Attributes)); id != "" {
				hint(id)
			}
		case err, ok := <-errs:
			if !ok {
				return io.EOF
			}
			return translateError(err)
		}
	}
}

// beginWatch records that a stream of events is open, until end is called.
func (cn *Connection) beginWatch() (end func()) {
	ended := make(chan struct{})
	cn.watches.Add(1)
	cn.watchedSince.Store(new(time.Now()))
	cn.watchEnded.Store(&ended)
	return func() {
		cn.watchEnded.Store(nil)
		close(ended)
		cn.Exits.Notify()
	}
}

// Reconnects returns how often the stream of the engine's events was opened again, as it is after each restart of
// the engine.
func (cn *Connection) Reconnects() uint64 { return max(cn.watches.Load(), 1) - 1 }

// WatchEnded returns a channel that is closed when the stream of the engine's events ends, as it does when the
// engine exits. It returns nil if no stream is open.
func (cn *Connection) WatchEnded() <-chan struct{} {
	if ended := cn.watchEnded.Load(); ended != nil {
		return *ended
	}
	return nil
}

// signals remembers which containers were sent a signal that terminates most programs. An engine that is
// shutting down sends such signals to all its containers while its API still responds. Exit code 0 after such
// a signal does not mean that the container finished its work.
type signals struct {
	mu   sync.Mutex
	sent map[string]bool // The key is the container ID.
}

func newSignals() *signals { return &signals{sent: map[string]bool{}} }

// nonFatalSignals lists SIGHUP, SIGUSR1 and SIGUSR2, which are usually not meant to terminate a program.
// Engine events report signals by number.
var nonFatalSignals = []string{"1", "10", "12"}

func isFatalSignal(number string) bool { return !slices.Contains(nonFatalSignals, number) }

func (s *signals) note(containerID, signal string) {
	if !isFatalSignal(signal) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent[containerID] = true
}

func (s *signals) to(containerID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent[containerID]
}

// forget drops the record of signals sent to a container that was removed or restarted.
func (s *signals) forget(containerID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sent, containerID)
}

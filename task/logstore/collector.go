package logstore

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// collectInterval is how often the lines of a running container are collected if its log is not rotated or read.
	collectInterval = 10 * time.Minute
	// turnTimeout is how long one container is collected before the others get a turn.
	turnTimeout = 5 * time.Second
	// queryTimeout is how long a query waits for new lines to be stored. The manager reads the rest from the engine.
	queryTimeout = 2 * time.Second
)

// Container describes the log of a task's container.
type Container struct {
	ID, TaskID string
	Name       string // such as web.1
	Service    api.LoggedService
	Created    time.Time
	TTY        bool
	Running    bool
	// Skip is true if there is nothing to store: the container has no log, or belongs to "shoal run".
	Skip bool
	// LogPath and MaxFiles describe the files of the json-file driver. If LogPath is "", the log is read through the API.
	LogPath  string
	MaxFiles int
	// Follow is true if the log must be read through the API while the container runs, because old lines are deleted.
	Follow bool
}

// Engine gives access to the logs of containers.
type Engine interface {
	DescribeLog(ctx context.Context, containerID string) (Container, error)
	Logs(ctx context.Context, taskID string, o api.LogOptions) (log io.ReadCloser, tty bool, err error)
	// ContainerLog returns both streams with timestamps and details, including the lines at the time since.
	ContainerLog(ctx context.Context, containerID string, since time.Time, follow bool) (io.ReadCloser, error)
}

// Collector copies the output of containers into a Store. The engine's own log is its buffer, so a task never waits for it.
type Collector struct {
	store     *Store
	engine    Engine
	state     atomic.Pointer[api.NodeState]
	due       *notify.Set // container IDs
	pruneDue  notify.Chan
	rotations *rotations
	listed    atomic.Bool // sources has all containers

	mu      sync.Mutex
	sources map[string]*source // by container ID
}

// NewCollector returns a Collector. It learns of containers through the executor that Observe returns.
func NewCollector(store *Store, engine Engine) *Collector {
	due := notify.NewSet()
	return &Collector{store: store, engine: engine, due: due, pruneDue: notify.NewChan(), rotations: newRotations(due.Add), sources: map[string]*source{}}
}

// Set takes a new state from the managers. It does not block.
func (c *Collector) Set(s *api.NodeState) {
	if old := c.state.Swap(s); old == nil || old.LogLimits != s.LogLimits {
		c.pruneDue.Notify()
	}
}

// Run collects logs until ctx is canceled.
func (c *Collector) Run(ctx context.Context) error {
	var followers sync.WaitGroup
	for {
		select {
		case <-c.pruneDue:
			if s := c.state.Load(); s != nil {
				c.store.setLimits(s.LogLimits)
			}
			c.store.prune(time.Now())
		case <-c.due.Ready:
			for _, id := range c.due.Take() {
				if s := c.find(id); s != nil && ctx.Err() == nil {
					c.takeTurn(ctx, s, &followers)
				}
			}
		case <-ctx.Done():
			followers.Wait()
			c.rotations.close()
			for _, s := range c.all() {
				s.hold(nil)
			}
			return nil
		}
	}
}

func (c *Collector) takeTurn(ctx context.Context, s *source, followers *sync.WaitGroup) {
	turn, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	err := c.collect(turn, s)
	info := s.info.Load()
	follow := func() {
		if !s.following.Swap(true) {
			followers.Go(func() { c.follow(ctx, s) })
		}
	}
	switch isSlow := errors.Is(err, context.DeadlineExceeded); {
	case ctx.Err() != nil, errors.Is(err, errFollowing):
	case s.removed.Load():
		c.forget(s, err)
	case isSlow && info != nil && info.Follow:
		// The engine reads a log from its start for every request, so further turns might never reach the new lines.
		follow()
	case isSlow:
		c.due.Add(s.id)
	case err != nil:
		c.failed(s, err)
	case info != nil && info.Running && info.Follow && !s.unreadable.Load() && !c.store.isOff():
		follow()
	}
}

// failed logs the first of a series of errors. The next listing of the containers causes another attempt.
func (c *Collector) failed(s *source, err error) {
	s.collected.Store(0)
	if !errdefs.IsUnavailable(err) && !errdefs.IsNotFound(err) && !s.warned.Swap(true) {
		c.store.log.Warn("cannot store the log of a container", zap.String("container", s.id), zap.Error(err))
	}
}

// Query stores the newest lines of the selected tasks, and writes the answer in the format of package logstream.
func (c *Collector) Query(ctx context.Context, q api.LogQuery, w io.Writer) error {
	if _, err := w.Write(nil); err != nil { // tells the leader that the answer has started
		return err
	}
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	live, knowsAll := map[string]bool{}, c.listed.Load()
	for _, s := range c.all() {
		if info := s.info.Load(); info != nil && !c.affects(info, q) {
			continue
		}
		isBehind := c.collect(limited, s) != nil
		if info := s.info.Load(); info != nil {
			live[info.TaskID] = isBehind
		} else {
			knowsAll = false
		}
	}
	if state := c.state.Load(); state != nil && !knowsAll {
		for id := range state.Tasks {
			isBehind, isKnown := live[id]
			live[id] = isBehind || !isKnown
		}
	}
	return c.store.search(ctx, q, live, w)
}

// affects reports whether the new lines of a container may change the answer to a query.
func (c *Collector) affects(info *Container, q api.LogQuery) bool {
	if q.List {
		return !c.store.has(info.Service.ID)
	}
	return slices.Contains(q.Services, info.Service.ID) || slices.Contains(q.Tasks, info.TaskID)
}

func (c *Collector) find(id string) *source {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sources[id]
}

func (c *Collector) findOrAdd(id string) *source {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sources[id] == nil {
		c.sources[id] = &source{id: id, busy: make(chan struct{}, 1), flushes: make(chan chan struct{})}
	}
	return c.sources[id]
}

func (c *Collector) all() []*source {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.sources))
}

// forget drops a container that was removed. The error is the result of its last collection.
func (c *Collector) forget(s *source, lost error) {
	c.mu.Lock()
	delete(c.sources, s.id)
	c.mu.Unlock()
	if s.forgotten.Swap(true) {
		return
	}
	s.hold(nil)
	c.rotations.remove(s.id)
	if info := s.info.Load(); info != nil {
		c.store.forget(*info, lost)
	}
}

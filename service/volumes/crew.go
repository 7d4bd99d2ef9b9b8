package volumes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/internal/control"
	"shoal/internal/notify"
)

const (
	// routinePerNode bounds the copies and scheduled backups that a node makes at a time.
	routinePerNode = 2
	// reachAgain is the pause before a job is repeated whose node could not be reached.
	reachAgain = 250 * time.Millisecond
	// askTimeout bounds how long nodes may take to answer a question.
	askTimeout = 5 * time.Second
)

// crew does the work of plans, and keeps the results.
type crew struct {
	nodes    control.VolumeNodes
	group    *sync.WaitGroup
	log      *zap.Logger
	finished notify.Chan

	mu      sync.Mutex
	running map[string]*attempt      // by key; finished ones included
	slots   map[string]chan struct{} // for routine work, by node
}

// attempt is work that was begun.
type attempt struct {
	work
	cancel context.CancelFunc
	bytes  atomic.Uint64
	result *result // nil until it has finished, and while it is done again
}

func newCrew(nodes control.VolumeNodes, group *sync.WaitGroup, log *zap.Logger) *crew {
	return &crew{nodes: nodes, group: group, log: log, finished: notify.NewChan(), running: map[string]*attempt{}, slots: map[string]chan struct{}{}}
}

func (c *crew) results() map[string]result {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]result{}
	for key, a := range c.running {
		if a.result != nil {
			out[key] = *a.result
		}
	}
	return out
}

func (c *crew) progress(key string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.running[key]; a != nil {
		return a.bytes.Load()
	}
	return 0
}

// assign begins the work that is new, and ends all that is not in the list.
func (c *crew) assign(ctx context.Context, list []work) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.running
	c.running = make(map[string]*attempt, len(list))
	questions := map[string][]*attempt{} // those for the same nodes are asked together
	for _, w := range list {
		a := before[w.key]
		if delete(before, w.key); a == nil {
			a = &attempt{work: w, cancel: func() {}}
			switch {
			case w.inventory:
				c.group.Go(func() { c.takeInventory(ctx, a) })
			case w.about != "":
				questions[w.nodeID] = append(questions[w.nodeID], a)
			default:
				var job context.Context
				job, a.cancel = context.WithCancel(ctx)
				c.group.Go(func() { c.finish(job, a, c.run(job, a)) })
			}
		}
		c.running[w.key] = a
	}
	for _, a := range before {
		a.cancel()
	}
	for nodeID, asked := range questions {
		c.group.Go(func() { c.ask(ctx, nodeID, asked) })
	}
}

// finish keeps the result of work. If that is to be done again, it is forgotten after a while.
func (c *crew) finish(ctx context.Context, a *attempt, r result) {
	if ctx.Err() != nil {
		return // it says nothing about the node
	}
	r.at = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	a.result = &r
	c.finished.Notify()
	if a.again == 0 || a.job.Kind != "" && r.err == nil {
		return
	}
	stop, timer := a.cancel, time.AfterFunc(a.again, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.running[a.key] == a {
			a.cancel()
			delete(c.running, a.key)
			c.finished.Notify()
		}
	})
	a.cancel = func() { stop(); timer.Stop() }
}

// run does a job, and repeats it while its nodes cannot be reached, within its patience.
func (c *crew) run(ctx context.Context, a *attempt) (r result) {
	if a.routine {
		slots := c.slotsOf(a.nodeID)
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return r
		}
	}
	var failing time.Time
	for {
		began := time.Now()
		r.JobResult, r.err = c.nodes.RunVolumeJob(ctx, a.nodeID, a.job, a.bytes.Store)
		if failing.IsZero() || time.Since(began) > a.patience { // it had worked again
			failing = time.Now()
		}
		if !errdefs.IsUnavailable(r.err) || time.Since(failing) >= a.patience || !notify.Sleep(ctx, reachAgain+time.Since(failing)/4) {
			break
		}
	}
	if r.err != nil && ctx.Err() == nil {
		c.log.Warn("a node could not do its job with a volume", zap.String("node", a.nodeID), zap.String("job", string(a.job.Kind)), zap.String("volume", a.job.Volumes[0].Name), zap.Error(r.err))
	}
	return r
}

func (c *crew) slotsOf(nodeID string) chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots[nodeID] == nil {
		c.slots[nodeID] = make(chan struct{}, routinePerNode)
	}
	return c.slots[nodeID]
}

// ask puts questions to one node, or to all without one.
func (c *crew) ask(ctx context.Context, nodeID string, asked []*attempt) {
	var names, only []string
	for _, a := range asked {
		names = append(names, a.about)
	}
	if nodeID != "" {
		only = []string{nodeID}
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found := c.nodes.InspectVolumes(limited, names, false, only...)
	for _, a := range asked {
		r := result{facts: found.Of(a.about)}
		if nodeID != "" && len(r.facts) == 0 {
			a.again = min(a.again, askAgain)
		}
		c.finish(ctx, a, r)
	}
}

// takeInventory asks a node what it has of all volumes.
func (c *crew) takeInventory(ctx context.Context, a *attempt) {
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var r result
	if found, answered := c.nodes.InspectVolumes(limited, nil, false, a.nodeID)[a.nodeID]; answered {
		r.inventory = &found
	} else {
		a.again = checkAgain
	}
	c.finish(ctx, a, r)
}

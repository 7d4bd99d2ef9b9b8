package volumes

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// routinePerNode limits how many replication transfers and scheduled backups a node runs at the same time.
	routinePerNode = 2
	// reachAgain is the delay before a job is retried after its node was unreachable.
	reachAgain = 250 * time.Millisecond
	// askTimeout is how long nodes may take to answer a query about their volumes.
	askTimeout = 5 * time.Second
)

// jobRunner runs the jobs and queries that plans request, and stores their results.
type jobRunner struct {
	nodes Nodes
	// workers runs the volume jobs and the requests for node inventories, one goroutine per work key.
	workers reconcile.Workers[string]
	// asking tracks the queries to nodes about volumes that are in progress. One request to a node can answer
	// several queries.
	asking   sync.WaitGroup
	log      *zap.Logger
	finished notify.Chan

	mu      sync.Mutex
	running map[string]*attempt      // by work key; includes finished attempts
	slots   map[string]chan struct{} // semaphores that limit routine jobs, by node ID
}

// attempt is a job or query that has been started.
type attempt struct {
	work
	// expiry is a timer that discards the result of the job or query, so that the work is done again. It is
	// nil if no such timer is set.
	expiry *time.Timer
	bytes  atomic.Uint64
	result *result // nil until the work has finished, and while it is being repeated
}

func newJobRunner(nodes Nodes, log *zap.Logger) *jobRunner {
	return &jobRunner{nodes: nodes, log: log, finished: notify.NewChan(), running: map[string]*attempt{}, slots: map[string]chan struct{}{}}
}

// wait returns when all work has ended.
func (c *jobRunner) wait() {
	c.workers.Wait()
	c.asking.Wait()
}

func (c *jobRunner) results() map[string]result {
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

// progress returns how many bytes the jobs have transferred whose keys begin with a prefix.
func (c *jobRunner) progress(prefix string) (bytes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, a := range c.running {
		if strings.HasPrefix(key, prefix) {
			bytes += a.bytes.Load()
		}
	}
	return bytes
}

// assign starts the work in list that is not running yet, and cancels all running work that is not in list.
func (c *jobRunner) assign(ctx context.Context, list []work) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.running
	c.running = make(map[string]*attempt, len(list))
	questions := map[string][]*attempt{} // queries to the same nodes are sent in one request
	var measurements []*attempt
	for _, w := range list {
		if c.running[w.key] != nil {
			continue // A second attempt would replace the first one in every plan, and each answer would cause the next plan.
		}
		a := before[w.key]
		delete(before, w.key)
		if a == nil {
			a = &attempt{work: w}
			switch {
			case w.inventory:
				c.workers.Start(ctx, w.key, func(ctx context.Context) { c.takeInventory(ctx, a) })
			case w.imageOf != "":
				c.workers.Start(ctx, w.key, func(ctx context.Context) { c.pullImage(ctx, a) })
			case len(w.measure) > 0:
				measurements = append(measurements, a)
			case w.about != "":
				questions[w.nodeID] = append(questions[w.nodeID], a)
			default:
				c.workers.Start(ctx, w.key, func(ctx context.Context) { c.finish(ctx, a, c.run(ctx, a)) })
			}
		}
		c.running[w.key] = a
	}
	for _, a := range before {
		c.stop(a)
	}
	for nodeID, asked := range questions {
		c.asking.Go(func() { c.ask(ctx, nodeID, asked) })
	}
	if len(measurements) > 0 {
		c.asking.Go(func() { c.measure(ctx, measurements) })
	}
}

// stop cancels an attempt and frees its key. The caller holds c.mu.
func (c *jobRunner) stop(a *attempt) {
	c.workers.Stop(a.key)
	if a.expiry != nil {
		a.expiry.Stop()
	}
}

// finish stores the result of a job or query. If the work is to be repeated, the result is dropped after the
// repeat interval, so that the next plan starts the work again.
func (c *jobRunner) finish(ctx context.Context, a *attempt, r result) {
	if ctx.Err() != nil {
		return // Discard the result of a canceled job or query, because it says nothing about the state of the node.
	}
	r.at = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	a.result = &r
	c.finished.Notify()
	if a.again == 0 || a.job.Kind != "" && r.err == nil {
		return
	}
	a.expiry = time.AfterFunc(a.again, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.running[a.key] == a {
			c.stop(a)
			delete(c.running, a.key)
			c.finished.Notify()
		}
	})
}

// run runs a job. While the job's nodes are unreachable, run retries the job until its retry timeout has passed.
func (c *jobRunner) run(ctx context.Context, a *attempt) (r result) {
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
		// a long attempt means that the node was reachable in between, so restart the timeout
		if failing.IsZero() || time.Since(began) > a.retryTimeout {
			failing = time.Now()
		}
		if !errdefs.IsUnavailable(r.err) || time.Since(failing) >= a.retryTimeout || !notify.Sleep(ctx, reachAgain+time.Since(failing)/4) {
			break
		}
	}
	if r.err != nil && ctx.Err() == nil {
		c.log.Warn(
			"a volume operation failed on a node",
			zap.String("node", a.nodeID),
			zap.String("job", string(a.job.Kind)),
			zap.String("volume", a.job.Volumes[0].Name),
			zap.Error(r.err),
		)
	}
	return r
}

func (c *jobRunner) slotsOf(nodeID string) chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots[nodeID] == nil {
		c.slots[nodeID] = make(chan struct{}, routinePerNode)
	}
	return c.slots[nodeID]
}

// ask queries one node for the state of volumes, or all nodes if nodeID is empty.
func (c *jobRunner) ask(ctx context.Context, nodeID string, asked []*attempt) {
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

// measure asks all nodes for their free space, and for the sizes of volumes.
func (c *jobRunner) measure(ctx context.Context, asked []*attempt) {
	var names []string
	for _, a := range asked {
		names = append(names, a.measure...)
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := c.nodes.InspectVolumes(limited, names, true)
	for _, a := range asked {
		c.finish(ctx, a, result{answers: answers})
	}
}

// pullImage makes a node download an image. Only a failed download is repeated.
func (c *jobRunner) pullImage(ctx context.Context, a *attempt) {
	err := c.nodes.PullImage(ctx, a.nodeID, a.imageOf)
	switch {
	case errdefs.IsUnavailable(err):
		a.again = checkAgain
	case err != nil && ctx.Err() == nil:
		a.again = pullAgain
		c.log.Warn("cannot prepare an image for a failover", zap.String("node", a.nodeID), zap.Error(err))
	}
	c.finish(ctx, a, result{err: err})
}

// takeInventory asks a node for the list of all its volumes and volume replicas.
func (c *jobRunner) takeInventory(ctx context.Context, a *attempt) {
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

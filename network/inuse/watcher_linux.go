package inuse

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// checkInterval is the interval between checks of the host's IP ranges.
	checkInterval = 5 * time.Second
	// unchangedInterval applies while the kernel reports no change. Only an engine network without an
	// interface of its own, such as a macvlan network, is found this late.
	unchangedInterval = 30 * time.Second
	// checkTimeout is the timeout for querying the container engine in one check, because the engine may hang.
	checkTimeout = 2 * time.Second
	// restFactor limits the cost of checks: the pause after a check is at least restFactor times the duration
	// of the check.
	restFactor = 50
)

// Watcher tracks the IP ranges that a host uses, and logs a warning if they conflict with a cluster network.
type Watcher struct {
	Changed notify.Chan // notified when Ranges changes, and after the first check

	engine Engine
	log    *zap.Logger

	mu       sync.Mutex
	ranges   []api.Range
	networks []api.Range // the IP ranges from the engine's last successful network listing
	state    *api.NodeState
	told     map[string]bool
}

// New returns a Watcher, which tracks the IP ranges that the host uses. The Watcher does not check the host
// until Run is called.
func New(engine Engine, log *zap.Logger) *Watcher {
	return &Watcher{Changed: notify.NewChan(), engine: engine, log: log, told: map[string]bool{}}
}

// Ranges returns the IP ranges that the host was using at the last check.
func (w *Watcher) Ranges() []api.Range {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ranges
}

// Run checks the host's IP ranges periodically until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) error {
	changes := netkit.WatchChanges(unchangedInterval)
	defer changes.Close()
	repeat := false
	for first := true; ; first = false {
		start := time.Now()
		// Each check is repeated once, because the engine lists a network only after it has created the bridge.
		if due := changes.Due(); due || repeat {
			complete := w.check(ctx, first)
			repeat = due || !complete
		}
		if !notify.Sleep(ctx, max(poll.Delay(checkInterval), restFactor*time.Since(start))) {
			return ctx.Err()
		}
	}
}

// check updates the IP ranges, and reports whether both the kernel and the engine answered.
func (w *Watcher) check(ctx context.Context, first bool) (complete bool) {
	host, err := hostRanges()
	if err != nil {
		w.log.Warn("cannot read which IP ranges this host uses", zap.Error(err))
	}
	bounded, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	networks, engineErr := w.engine(bounded)

	w.mu.Lock()
	defer w.mu.Unlock()
	if engineErr == nil {
		// Store the container engine's networks only after a successful query, so that the previous list is
		// kept while the engine is down.
		w.networks = networks
	}
	news := merge(append(host, w.networks...), maxRanges)
	if err == nil && !slices.Equal(news, w.ranges) {
		w.ranges = news
		w.logConflicts()
		first = true
	}
	if first {
		w.Changed.Notify()
	}
	return err == nil && engineErr == nil
}

// Set stores the node state from the managers and checks its networks for conflicts with the host's IP ranges.
func (w *Watcher) Set(s *api.NodeState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state = s
	w.logConflicts()
}

// Conflicts returns the cluster networks that overlap IP ranges that this host uses for other purposes.
func (w *Watcher) Conflicts() []api.RangeConflict {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.conflicts()
}

func (w *Watcher) conflicts() []api.RangeConflict {
	if w.state == nil {
		return nil
	}
	return conflicts(w.state, w.ranges)
}

// logConflicts logs each IP range conflict once. It logs a conflict again only if the conflict was resolved and then returns.
func (w *Watcher) logConflicts() {
	now := map[string]bool{}
	for _, c := range w.conflicts() {
		key := c.Network + " " + c.Subnet.String() + " " + c.Range.String()
		if now[key] = true; !w.told[key] {
			w.log.Warn(`this host uses IP addresses of a cluster network for something else; run "shoal doctor" to see how to fix the conflict`,
				zap.String("network", c.Network), zap.Stringer("subnet", c.Subnet), zap.Stringer("used", c.Range))
		}
	}
	w.told = now
}

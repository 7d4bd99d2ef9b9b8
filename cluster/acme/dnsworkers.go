package acme

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// maxDNSWorkers limits how many providers have an order in progress.
const maxDNSWorkers = 4

// dnsWorkers runs orders with DNS challenges in the background, because propagation can take many minutes. Each provider
// has one order at a time: a wildcard and its apex share a record, and some DNS hosts keep only one value for it.
// Only the goroutine of Manager.Run calls the methods.
type dnsWorkers struct {
	running  map[string]*dnsWorker // by the provider's domain
	finished notify.Chan
	group    sync.WaitGroup
}

type dnsWorker struct {
	name    string // what is being ordered; "" while a leftover record is removed
	version string // of the provider
	cancel  context.CancelFunc
	done    chan struct{}
}

func (w *dnsWorkers) start(ctx context.Context, p provider, name string, work func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	worker := &dnsWorker{name: name, version: p.version, cancel: cancel, done: make(chan struct{})}
	w.running[p.Domain] = worker
	w.group.Go(func() {
		work(ctx)
		cancel()
		close(worker.done)
		w.finished.Notify()
	})
}

// forgetFinished must be called before the plans are made, so that the plans include the results of those workers.
func (w *dnsWorkers) forgetFinished() {
	maps.DeleteFunc(w.running, func(_ string, worker *dnsWorker) bool {
		select {
		case <-worker.done:
			return true
		default:
			return false
		}
	})
}

// cancelObsolete cancels the orders whose route is gone or whose provider has changed.
func (w *dnsWorkers) cancelObsolete(plans []plan) {
	for _, worker := range w.running {
		isPlanned := func(p plan) bool { return p.name == worker.name && p.provider.version == worker.version }
		if worker.name != "" && !slices.ContainsFunc(plans, isPlanned) {
			worker.cancel()
		}
	}
}

// blocks reports whether a plan has to wait for a worker.
func (w *dnsWorkers) blocks(p plan) bool {
	for _, worker := range w.running {
		if worker.name == p.name {
			return true
		}
	}
	needsWorker := p.provider.Method != "" && !p.ask
	return needsWorker && (w.running[p.provider.Domain] != nil || len(w.running) >= maxDNSWorkers)
}

// stop cancels all workers, and waits for them.
func (w *dnsWorkers) stop() {
	for _, worker := range w.running {
		worker.cancel()
	}
	w.group.Wait()
}

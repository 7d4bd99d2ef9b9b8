package reconcile

import (
	"context"
	"sync"
)

// Workers runs at most one worker, a goroutine, for each key. A key is free again when its worker has returned or
// was stopped. The zero value is ready to use, and all methods are safe for concurrent use.
type Workers[K comparable] struct {
	group sync.WaitGroup

	mu      sync.Mutex
	running map[K]*worker
}

type worker struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// Start calls run in a new goroutine, unless the key has a worker already, and reports whether it did. The context
// of run is canceled when ctx is, when the worker is stopped, and after run has returned.
func (w *Workers[K]) Start(ctx context.Context, key K, run func(context.Context)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running[key] != nil {
		return false
	}
	if w.running == nil {
		w.running = map[K]*worker{}
	}
	ctx, cancel := context.WithCancel(ctx)
	started := &worker{cancel: cancel, done: make(chan struct{})}
	w.running[key] = started
	w.group.Go(func() {
		defer w.finish(key, started)
		run(ctx)
	})
	return true
}

func (w *Workers[K]) finish(key K, finished *worker) {
	finished.cancel()
	w.mu.Lock()
	defer w.mu.Unlock()
	// If this worker was stopped, the key may have a newer worker by now.
	if w.running[key] == finished {
		delete(w.running, key)
	}
	close(finished.done)
}

// Stop cancels the worker goroutine for a key, if there is one, and does not wait for it to exit. The
// returned channel is closed when the worker has returned, so a caller that must not run at the same time as
// the worker can wait on the channel.
func (w *Workers[K]) Stop(key K) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	stopped := w.running[key]
	if stopped == nil {
		done := make(chan struct{})
		close(done)
		return done
	}
	stopped.cancel()
	delete(w.running, key)
	return stopped.done
}

// Retain stops the workers for whose keys keep returns false, and does not wait for them. keep must not call
// methods of w.
func (w *Workers[K]) Retain(keep func(K) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, running := range w.running {
		if !keep(key) {
			running.cancel()
			delete(w.running, key)
		}
	}
}

// Wait waits until all workers have returned, including those that were stopped.
func (w *Workers[K]) Wait() { w.group.Wait() }

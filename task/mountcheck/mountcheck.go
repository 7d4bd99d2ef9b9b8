// Package mountcheck finds paths whose file system does not respond, such as the mounts of a lost NFS server.
//
// Nothing can interrupt a system call on such a path, and each call occupies a thread. So callers ask the Checker before
// they use a path, and the Checker has at most one call in progress for each path.
package mountcheck

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// timeout is how long a read may take before its path counts as hung. The path recovers as soon as the read returns.
const timeout = 2 * time.Second

// wakeTimeout is how long a disk may take to spin up, or a share to be mounted on demand.
const wakeTimeout = 30 * time.Second

// HungError says that the file system of a path does not respond. It is of kind errdefs.ErrUnavailable.
type HungError struct{ Path string }

func (e *HungError) Error() string { return "the file system at " + e.Path + " does not respond" }
func (e *HungError) Unwrap() error { return errdefs.ErrUnavailable }

// Checker reads paths with a deadline.
type Checker struct {
	// Changed is notified when the result of Hung has changed.
	Changed notify.Chan

	read     func(path string)
	mountsOf func(path string) string

	mu     sync.Mutex
	probes map[string]*probe // the reads in progress, by path
}

type probe struct {
	started  time.Time
	returned chan struct{} // closed when the read has returned
	decided  chan struct{} // closed when the read has returned or is overdue
	hung     bool
	mounts   string // the mounts that held the path when the read became overdue
}

// New returns a Checker that uses the given function to read a path. Only tests need another function than Read.
func New(read func(path string)) *Checker {
	return &Checker{Changed: notify.NewChan(), read: read, mountsOf: mountsOf, probes: map[string]*probe{}}
}

// Check reads the paths at the same time, and returns a *HungError for the first one that hangs. It does not wait for a
// path that is known to hang. Empty and missing paths are no error. A nil Checker checks nothing.
func (c *Checker) Check(paths ...string) (err error) {
	if c == nil {
		return nil
	}
	probes := make([]*probe, len(paths))
	for i, path := range paths {
		probes[i] = c.start(path)
	}
	for i, p := range probes {
		<-p.decided
		if p.hung && err == nil {
			err = &HungError{paths[i]}
		}
	}
	return err
}

// Wake is like Check, but waits longer, because the path is rarely used and its disk may be asleep.
func (c *Checker) Wake(ctx context.Context, path string) error {
	if c == nil {
		return nil
	}
	p := c.start(path)
	select {
	case <-p.returned:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(wakeTimeout - time.Since(p.started)):
		return &HungError{path}
	}
}

// Start begins to read the paths, and does not wait for the results.
func (c *Checker) Start(paths ...string) {
	for _, path := range paths {
		c.start(path)
	}
}

// Hung returns the sorted paths whose reads are overdue.
func (c *Checker) Hung() (paths []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for path, p := range c.probes {
		if p.hung {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

func (c *Checker) start(path string) *probe {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.probes[path]; p != nil {
		if !p.hung || p.mounts == c.mountsOf(path) {
			return p
		}
		c.Changed.Notify() // After "umount -l", the old read still hangs, but the path is on another file system.
	}
	p := &probe{started: time.Now(), returned: make(chan struct{}), decided: make(chan struct{})}
	c.probes[path] = p
	go c.run(path, p)
	return p
}

func (c *Checker) run(path string, p *probe) {
	overdue := time.AfterFunc(timeout, func() { c.markHung(path, p) })
	c.read(path)
	defer close(p.returned)
	overdue.Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probes[path] == p {
		delete(c.probes, path)
	}
	if p.hung {
		c.Changed.Notify()
	} else {
		close(p.decided)
	}
}

func (c *Checker) markHung(path string, p *probe) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probes[path] != p {
		return // The read has just returned.
	}
	p.hung, p.mounts = true, c.mountsOf(path)
	close(p.decided)
	c.Changed.Notify()
}

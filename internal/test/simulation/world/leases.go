package world

import (
	"context"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/task/lease"
)

// leaseHost is a host's part in the leases of exclusive tasks. It keeps the real lease files, and simulates
// the clock, the signals and the watchdog process. Containers ignore the stop signal, which is the worst case.
type leaseHost struct {
	lease.Host
	host *Host

	mu           sync.Mutex
	stopWatchdog context.CancelFunc // nil unless the watchdog runs
}

func (p *process) newLeases(dir string) daemon.Leases {
	p.host.leases.Dir = dir
	return daemonLeases{p.host.leases, p}
}

// Now implements lease.Machine.
func (l *leaseHost) Now() time.Duration { return time.Since(*l.host.booted.Load()) }

// Sees implements lease.Machine.
func (l *leaseHost) Sees(held lease.Lease) bool { return l.runs(held.Container) }

// Signal implements lease.Machine.
func (l *leaseHost) Signal(lease.Lease) {}

// Kill implements lease.Machine.
func (l *leaseHost) Kill(containerID string) bool {
	if !l.runs(containerID) {
		return false
	}
	l.host.world.Tracef("%s: the lease of container %.12s has expired", l.host.Name, containerID)
	return l.host.Engine.Signal(containerID, syscall.SIGKILL)
}

func (l *leaseHost) runs(containerID string) bool {
	return slices.ContainsFunc(l.host.Engine.Containers(), func(c engine.Container) bool { return c.ID == containerID && c.Running })
}

// StartWatchdog implements lease.Machine.
func (l *leaseHost) StartWatchdog() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopWatchdog != nil {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	l.stopWatchdog = stop
	go l.watch(ctx)
	return nil
}

func (l *leaseHost) watch(ctx context.Context) {
	watchdog := lease.NewWatchdog(l)
	for {
		l.mu.Lock()
		next, watching := watchdog.Round()
		if !watching && ctx.Err() == nil {
			l.stopWatchdog()
			l.stopWatchdog = nil
		}
		l.mu.Unlock()
		if !Sleep(ctx, next-l.Now()) {
			return
		}
	}
}

func (l *leaseHost) killWatchdog() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopWatchdog != nil {
		l.stopWatchdog()
		l.stopWatchdog = nil
	}
}

// KillWatchdog kills the process that enforces the leases of exclusive tasks beside the daemon.
func (h *Host) KillWatchdog() { h.leases.killWatchdog() }

// EnforcesLeases reports whether the daemon or the watchdog can stop an exclusive task whose lease has expired.
func (h *Host) EnforcesLeases() bool {
	h.leases.mu.Lock()
	defer h.leases.mu.Unlock()
	return h.leases.stopWatchdog != nil || h.DaemonResponds()
}

// daemonLeases is a daemon's access to its leaseHost. A paused or killed daemon changes nothing.
type daemonLeases struct {
	*leaseHost
	process *process
}

func (d daemonLeases) Put(taskID string, l lease.Lease) error {
	if !d.process.wait() {
		return errKilled
	}
	return d.leaseHost.Put(taskID, l)
}

func (d daemonLeases) Remove(taskID string) {
	if d.process.wait() {
		d.leaseHost.Remove(taskID)
	}
}

func (d daemonLeases) Open(taskID string) error {
	if !d.process.wait() {
		return errKilled
	}
	return d.leaseHost.Open(taskID)
}

func (d daemonLeases) Close(taskID string) bool { return d.process.wait() && d.leaseHost.Close(taskID) }

func (d daemonLeases) Kill(containerID string) bool {
	return d.process.wait() && d.leaseHost.Kill(containerID)
}

func (d daemonLeases) StartWatchdog() error {
	if !d.process.wait() {
		return errKilled
	}
	return d.leaseHost.StartWatchdog()
}

func (d daemonLeases) Clear() error {
	if !d.process.wait() {
		return errKilled
	}
	leases, err := d.Leases()
	if err != nil {
		return err
	}
	for _, l := range leases {
		d.Kill(l.Container)
	}
	return os.RemoveAll(d.Dir)
}

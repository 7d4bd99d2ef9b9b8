package fake

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/lease"
)

// Machine is the fake host of an Engine, for tests of exclusive tasks. It implements lease.Machine, with a
// goroutine as the watchdog process. Its containers ignore their stop signal.
type Machine struct {
	engine *Engine

	mu       sync.Mutex
	since    time.Time     // when the clock's rate was set
	before   time.Duration // the clock's reading at that time
	rate     float64
	leases   map[string]lease.Lease
	gates    map[string]bool
	signals  map[string]int // by container
	blind    bool
	watchdog func() // kills the watchdog; nil if no watchdog is running
}

var _ lease.Machine = (*Machine)(nil)

func newMachine(e *Engine) *Machine {
	return &Machine{engine: e, since: time.Now(), rate: 1, leases: map[string]lease.Lease{}, gates: map[string]bool{}, signals: map[string]int{}}
}

// Machine returns the engine's host.
func (e *Engine) Machine() *Machine { return e.machine() }

// SetRate makes the machine's clock run at a multiple of the real speed.
func (m *Machine) SetRate(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.before, m.since, m.rate = m.now(), time.Now(), rate
}

// Blind hides the containers' processes, as if they were in another PID namespace.
func (m *Machine) Blind() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.blind = true
}

// KillWatchdog stops the watchdog, if it is running.
func (m *Machine) KillWatchdog() {
	m.mu.Lock()
	kill := m.watchdog
	m.watchdog = nil
	m.mu.Unlock()
	if kill != nil {
		kill()
	}
}

// Reboot stops the watchdog, clears all leases and gates, and resets the clock.
func (m *Machine) Reboot() {
	m.KillWatchdog()
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.leases)
	clear(m.gates)
	m.before, m.since = 0, time.Now()
}

// Signals returns how many stop signals a container got from watchdogs.
func (m *Machine) Signals(containerID string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.signals[containerID]
}

// Now implements lease.Machine.
func (m *Machine) Now() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now()
}

func (m *Machine) now() time.Duration {
	return m.before + time.Duration(math.Ceil(float64(time.Since(m.since))*m.rate))
}

// Leases implements lease.Machine.
func (m *Machine) Leases() (map[string]lease.Lease, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.leases), nil
}

// Put implements lease.Machine.
func (m *Machine) Put(taskID string, l lease.Lease) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leases[taskID] = l
	return nil
}

// Remove implements lease.Machine.
func (m *Machine) Remove(taskID string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.leases, taskID)
}

// Open implements lease.Machine.
func (m *Machine) Open(taskID string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gates[taskID] = true
	return nil
}

// IsOpen implements lease.Machine.
func (m *Machine) IsOpen(taskID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.gates[taskID]
}

// Close implements lease.Machine.
func (m *Machine) Close(taskID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	open := m.gates[taskID]
	delete(m.gates, taskID)
	return open
}

// Sees implements lease.Machine.
func (m *Machine) Sees(lease.Lease) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.blind
}

// Signal implements lease.Machine.
func (m *Machine) Signal(l lease.Lease) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.signals[l.Container]++
}

// Kill implements lease.Machine.
func (m *Machine) Kill(containerID string) bool {
	taskID := m.engine.taskOf(containerID)
	if c := m.engine.Container(taskID); c == nil || c.Phase != task.Running {
		return false
	}
	m.engine.Exit(taskID, 137)
	return true
}

// StartWatchdog implements lease.Machine. The watchdog runs until KillWatchdog.
func (m *Machine) StartWatchdog() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.watchdog != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for dog := lease.NewWatchdog(m); ctx.Err() == nil; {
			next, _ := dog.Round()
			notify.Sleep(ctx, next-m.Now())
		}
	})
	m.watchdog = func() { cancel(); running.Wait() }
	return nil
}

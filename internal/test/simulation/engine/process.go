package engine

import (
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/events"
	"golang.org/x/sys/unix"
)

// process is one run of a container's application.
type process struct {
	pid    int
	cgroup *cgroup // cgroup is nil without a Kernel.

	ready     bool
	listening bool
	stopping  bool // stopping is true once the application has got a signal that terminates it.
	paused    bool
	postponed []func() // postponed has the steps that became due while the process was paused.

	dirs []recordDir

	load       float64
	accounting bool // accounting is true while a timer adds to cpuTime.
	cpuTime    time.Duration
}

func (p *process) serving() bool { return p.listening && !p.paused }

func (e *Engine) newProcess(c *instance) (*process, error) {
	if e.cfg.Kernel == nil {
		e.lastPID++
		return &process{pid: firstPID + e.lastPID}, nil
	}
	group, err := e.cfg.Kernel.addProcess(c.id, c.host.Memory)
	if err != nil {
		return nil, e.unsupported("another process: %v", err)
	}
	return &process{pid: group.pid, cgroup: group}, nil
}

// after calls step with the engine's lock after a delay, unless the container's current process has exited by then.
// If the process is paused, the step waits until the process is resumed.
func (e *Engine) after(c *instance, delay time.Duration, step func()) {
	p := c.process
	time.AfterFunc(delay, func() {
		e.mu.Lock()
		defer e.unlock()
		switch {
		case c.process != p:
		case p.paused:
			p.postponed = append(p.postponed, step)
		default:
			step()
		}
	})
}

func (e *Engine) resume(c *instance) {
	p := c.process
	p.paused = false
	steps := p.postponed
	p.postponed = nil
	for _, step := range steps {
		if c.process == p {
			step()
		}
	}
}

// runApp plays the application of a container that has just started.
func (e *Engine) runApp(c *instance) {
	p := c.process
	c.print(fmt.Sprintf("%s starts", c.app.Kind))
	e.after(c, c.app.Ready, func() {
		p.ready = true
		if c.app.Listens() && !p.stopping {
			p.listening = true
			c.print(fmt.Sprintf("listening on port %d", c.app.Port))
			e.emit(Event{Kind: Serving, Container: c.snapshot()})
		}
	})
	switch c.app.Kind {
	case Job:
		e.after(c, c.app.Run, func() { e.exit(c, c.app.Exit) })
	case Crash:
		e.after(c, c.app.Run, func() {
			c.print("fatal error")
			e.exit(c, 1)
		})
	case DB:
		e.openRecords(c)
	}
}

// terminatesOn reports whether a signal makes the application exit. Servers reload or ignore the other signals.
func (c *instance) terminatesOn(signal syscall.Signal) bool {
	return signal == c.stopSignal() || slices.Contains([]syscall.Signal{unix.SIGKILL, unix.SIGTERM, unix.SIGINT, unix.SIGQUIT}, signal)
}

// deliver makes the application of a running container react to a signal.
func (e *Engine) deliver(c *instance, signal syscall.Signal) {
	p := c.process
	killed := 128 + int(signal)
	if signal == unix.SIGKILL {
		e.exit(c, killed)
		return
	}
	if p.stopping || !c.terminatesOn(signal) {
		return
	}
	p.stopping = true
	p.listening = false
	c.print("shutting down")
	code := 0
	if c.app.Kind == Job { // A job that is interrupted has not succeeded.
		code = killed
	}
	e.after(c, c.app.Stop, func() { e.exit(c, code) })
}

// exit ends the process of a container, if there is one.
func (e *Engine) exit(c *instance, code int) {
	p := c.process
	if p == nil {
		return
	}
	p.closeRecords()
	p.cgroup.remove()
	c.process = nil
	c.exits++
	c.exitCode = code
	c.finished = time.Now()
	c.stopHealthChecks()
	e.releaseNetworks(c)
	c.notify()
	e.publishContainer(c, events.ActionDie, map[string]string{"exitCode": strconv.Itoa(code)})
	e.emit(Event{Kind: Exited, Container: c.snapshot()})
	e.removeIfAutomatic(c)
}

// accountingInterval is how often the CPU time of a process with a load grows. It is short compared to the time
// between two samples of a node, so the measured rate is within a few percent of the load.
const accountingInterval = 100 * time.Millisecond

func (e *Engine) setLoad(c *instance, cpus float64) {
	p := c.process
	p.load = cpus
	if p.cgroup != nil && !p.accounting {
		e.accountCPU(c)
	}
}

func (e *Engine) accountCPU(c *instance) {
	p := c.process
	p.accounting = p.load > 0
	if !p.accounting {
		return
	}
	e.after(c, accountingInterval, func() {
		cpus := min(p.load, HostCPUs)
		if limit := c.host.NanoCPUs; limit > 0 {
			cpus = min(cpus, float64(limit)/1e9)
		}
		p.cpuTime += time.Duration(cpus * float64(accountingInterval))
		if err := p.cgroup.setCPUTime(p.cpuTime); err != nil {
			e.emit(Event{Kind: Unsupported, Detail: err.Error()})
		}
		e.accountCPU(c)
	})
}

package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"golang.org/x/sys/unix"
)

// parseSignal returns the signal with a name or a number. It returns otherwise for "", and 0 for an unknown name.
func parseSignal(text string, otherwise syscall.Signal) syscall.Signal {
	if text == "" {
		return otherwise
	}
	if number, err := strconv.Atoi(text); err == nil {
		return syscall.Signal(number)
	}
	return unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(text), "SIG"))
}

func (c *instance) stopSignal() syscall.Signal {
	return cmp.Or(parseSignal(c.config.StopSignal, unix.SIGTERM), unix.SIGTERM)
}

func (c *instance) gracePeriod() time.Duration {
	return gracePeriodOf(*cmp.Or(c.config.StopTimeout, new(10)))
}

// gracePeriodOf converts a stop timeout, in which a negative number means that the container is never killed.
func gracePeriodOf(seconds int) time.Duration {
	if seconds < 0 {
		return math.MaxInt32 * time.Second
	}
	return time.Duration(seconds) * time.Second
}

func (e *Engine) stopContainer(r *call, c *instance) (any, error) {
	if c.process == nil {
		return nil, notModified()
	}
	grace := c.gracePeriod()
	if seconds, err := strconv.Atoi(r.query("t")); err == nil {
		grace = gracePeriodOf(seconds)
	}
	e.emit(Event{Kind: StopRequested, Container: c.snapshot()})
	return nil, e.stopGracefully(r.life, c, parseSignal(r.query("signal"), c.stopSignal()), grace)
}

// stopGracefully sends a signal to a container, and kills the container if it still runs after the grace period.
func (e *Engine) stopGracefully(ctx context.Context, c *instance, signal syscall.Signal, grace time.Duration) error {
	p := c.process
	if p == nil {
		return nil
	}
	e.sendSignal(c, signal)
	timeout, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	_ = e.await(timeout, c, func() bool { return c.process != p }) // The next lines find out why the wait has ended.
	if err := e.awaitResponsive(ctx); err != nil {
		return err
	}
	if c.process == p {
		e.sendSignal(c, unix.SIGKILL)
	}
	e.publishContainer(c, events.ActionStop, nil)
	return e.work(ctx, 1)
}

// sendSignal sends a signal on behalf of the engine, which reports it and resumes a paused container that should stop.
func (e *Engine) sendSignal(c *instance, signal syscall.Signal) {
	e.publishContainer(c, events.ActionKill, map[string]string{"signal": strconv.Itoa(int(signal))})
	e.deliver(c, signal)
	if c.process != nil && signal == c.stopSignal() {
		e.resume(c)
	}
}

func (e *Engine) killContainer(r *call, c *instance) (any, error) {
	signal := parseSignal(r.query("signal"), unix.SIGKILL)
	if signal == 0 {
		return nil, invalid("invalid signal: %s", r.query("signal"))
	}
	if c.process == nil {
		return nil, conflict("cannot kill container: %s: container %s is not running", r.PathValue("id"), c.id)
	}
	if c.terminatesOn(signal) {
		e.emit(Event{Kind: StopRequested, Container: c.snapshot()})
	}
	e.sendSignal(c, signal)
	return nil, e.work(r.life, 0.5)
}

func (e *Engine) restartContainer(r *call, c *instance) (any, error) {
	if c.process != nil {
		if _, err := e.stopContainer(r, c); err != nil {
			return nil, err
		}
	}
	if err := e.awaitStart(r.life, c); err != nil {
		return nil, err
	}
	if c.process == nil {
		if err := e.start(r.life, c); err != nil {
			return nil, err
		}
	}
	e.publishContainer(c, events.ActionRestart, nil)
	return nil, nil
}

func (e *Engine) waitForContainer(r *call, c *instance) (any, error) {
	exits := c.exits
	var done func() bool
	switch condition := container.WaitCondition(r.query("condition")); condition {
	case "", container.WaitConditionNotRunning:
		done = func() bool { return c.process == nil || c.exits > exits }
	case container.WaitConditionNextExit:
		done = func() bool { return c.removed || c.exits > exits }
	case container.WaitConditionRemoved:
		done = func() bool { return c.removed }
	default:
		return nil, invalid("invalid condition: %q", condition)
	}
	return stream(func(w http.ResponseWriter) {
		// Clients wait for the header before they start the container.
		w.Header().Set("Content-Type", "application/json")
		flush(w)
		e.mu.Lock()
		err := e.await(r.Context(), c, done)
		result := container.WaitResponse{StatusCode: int64(c.exitCode)}
		e.unlock()
		if err == nil {
			_ = json.NewEncoder(w).Encode(result) // An error means that the client has left.
		}
	}), nil
}

func (e *Engine) removeContainer(r *call, c *instance) (any, error) {
	ref := r.PathValue("id")
	switch {
	case c.removing:
		return nil, conflict("removal of container %s is already in progress", ref)
	case c.process == nil:
	case r.flag("force"):
		e.emit(Event{Kind: StopRequested, Container: c.snapshot()})
	case c.process.paused:
		return nil, conflict("cannot remove container %q: container is paused and must be unpaused first", ref)
	default:
		return nil, conflict("cannot remove container %q: container is running: stop the container before removing or force remove", ref)
	}
	c.removing = true
	if c.process != nil {
		e.sendSignal(c, unix.SIGKILL)
	}
	return nil, e.finishRemoval(r.life, c, r.flag("v"))
}

// finishRemoval removes a container that is marked for removal. If the engine stops first, the container stays.
func (e *Engine) finishRemoval(ctx context.Context, c *instance, volumes bool) error {
	if err := e.work(ctx, 1); err != nil {
		c.removing = false
		return err
	}
	e.destroy(c, volumes)
	return nil
}

// removeIfAutomatic begins to remove a container with the option AutoRemove that has exited or has failed to start.
func (e *Engine) removeIfAutomatic(c *instance) {
	d := e.dockerd
	if !c.host.AutoRemove || c.removing || d == nil {
		return
	}
	c.removing = true
	go func() {
		e.mu.Lock()
		defer e.unlock()
		_ = e.finishRemoval(d.ctx, c, true) // If the engine stops first, Start removes the container.
	}()
}

// destroy forgets a stopped container. If volumes is true, it also removes the container's unused anonymous volumes.
func (e *Engine) destroy(c *instance, volumes bool) {
	c.removed = true
	c.notify()
	e.containers = slices.DeleteFunc(e.containers, func(other *instance) bool { return other == c })
	delete(e.names, c.name)
	e.publishContainer(c, events.ActionDestroy, nil)
	e.emit(Event{Kind: Removed, Container: c.snapshot()})
	for _, m := range c.mounts {
		if volumes && m.Anonymous {
			_ = e.deleteVolume(m.Volume) // Docker keeps a volume that another container uses, and only logs other errors.
		}
	}
}

func (e *Engine) pruneContainers(r *call) (any, error) {
	filter, err := e.filtersOf(r, "label")
	if err != nil {
		return nil, err
	}
	var report container.PruneReport
	for _, c := range slices.Clone(e.containers) {
		if c.process == nil && !c.starting && !c.removing && c.matches(filter) {
			e.destroy(c, false)
			report.ContainersDeleted = append(report.ContainersDeleted, c.id)
		}
	}
	return report, nil
}

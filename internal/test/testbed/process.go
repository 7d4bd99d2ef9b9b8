package testbed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// process is a process held by a pidfd, so that a signal cannot reach another
// process that has reused its PID.
type process struct {
	pid int
	fd  int
}

func (p process) close() { _ = unix.Close(p.fd) }

// openProcess returns the process if is returns true for it after its pidfd was
// opened.
func openProcess(pid int, is func(pid int) bool) (process, bool) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return process{}, false
	}
	if !is(pid) {
		_ = unix.Close(fd)
		return process{}, false
	}
	return process{pid: pid, fd: fd}, true
}

func (p process) signal(sig unix.Signal) error {
	err := unix.PidfdSendSignal(p.fd, sig, nil, 0)
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("send %s to process %d: %w", unix.SignalName(sig), p.pid, err)
	}
	return nil
}

// wait waits until the process has ended.
func (p process) wait(ctx context.Context) error {
	fds := []unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLIN}}
	for {
		n, err := unix.Poll(fds, 50)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for process %d: %w", p.pid, err)
		}
		if n > 0 {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("process %d has not ended: %w", p.pid, err)
		}
	}
}

// processes returns the host's processes for which is returns true.
func (h *Host) processes(is func(argv []string) bool) ([]process, error) {
	space, err := os.Readlink(namespaceOf(h.pid))
	if err != nil {
		return nil, fmt.Errorf("host %s is not up: %w", h.Name, err)
	}
	var found []process
	err = eachProcess(func(pid int) {
		p, ok := openProcess(pid, func(pid int) bool {
			link, err := os.Readlink(namespaceOf(pid))
			return err == nil && link == space && is(cmdline(pid))
		})
		if ok {
			found = append(found, p)
		}
	})
	return found, err
}

// containerProcesses returns those in the host's containers, which have PID namespaces of their own.
func (h *Host) containerProcesses() (found []process) {
	_ = eachProcess(func(pid int) { // processes has reported if /proc cannot be read
		p, ok := openProcess(pid, func(pid int) bool {
			groups, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cgroup"))
			return bytes.Contains(groups, []byte(":"+h.cgroup()+"/"))
		})
		if ok {
			found = append(found, p)
		}
	})
	return found
}

func namespaceOf(pid int) string {
	return filepath.Join("/proc", strconv.Itoa(pid), "ns", "pid")
}

// end signals the host's processes for which is returns true, and waits until
// they have ended. There may be none.
func (h *Host) end(ctx context.Context, sig unix.Signal, is func(argv []string) bool) error {
	found, err := h.processes(is)
	defer closeAll(found)
	return errors.Join(err, endAll(ctx, sig, found))
}

func closeAll(list []process) {
	for _, p := range list {
		p.close()
	}
}

func endAll(ctx context.Context, sig unix.Signal, found []process) error {
	for _, p := range found {
		if err := p.signal(sig); err != nil {
			return err
		}
	}
	for _, p := range found {
		if err := p.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Crash kills everything on the host at once, engine and containers included.
// Boot restarts it; StartEngine and StartShoal do too, but keep the old /run.
// Unlike after a reboot, the kernel keeps the host's network settings.
func (h *Host) Crash(ctx context.Context) error {
	found, err := h.processes(func(argv []string) bool { return !slices.Contains(argv, marker) })
	found = append(found, h.containerProcesses()...)
	defer closeAll(found)
	defer thawing(h.cgroup())()
	if err := errors.Join(err, endAll(ctx, unix.SIGKILL, found)); err != nil {
		return err
	}
	// A process stays in its container's cgroup until its parent has asked how it ended. Engines
	// refuse to start a container whose cgroup is not empty.
	return poll(ctx, 5*time.Millisecond, func() error {
		for _, p := range found {
			if unix.PidfdSendSignal(p.fd, 0, nil, 0) == nil {
				return fmt.Errorf("process %d is a zombie", p.pid)
			}
		}
		return nil
	})
}

// running reports whether the host has a process for which is returns true.
func (h *Host) running(is func(argv []string) bool) (bool, error) {
	found, err := h.processes(is)
	defer closeAll(found)
	return len(found) > 0, err
}

// CPUTime returns the processor time, in user and kernel mode, that the host's processes for which
// is returns true have taken so far.
func (h *Host) CPUTime(is func(argv []string) bool) (all time.Duration, err error) {
	found, err := h.processes(is)
	for _, p := range found {
		defer p.close()
		var used unix.Timespec                                               // by the process's clock, which counts threads that have ended, too
		if err := unix.ClockGettime(int32(^p.pid<<3|2), &used); err != nil { // as clock_getcpuclockid(3) makes it
			return 0, fmt.Errorf("processor time of process %d: %w", p.pid, err)
		}
		all += time.Duration(used.Nano())
	}
	return all, err
}

// poll calls cond until it returns nil. If ctx ends first, the error includes
// cond's last one. Polling takes CPU time from what is awaited and from other
// beds, so the interval grows to ten times the initial one.
func poll(ctx context.Context, every time.Duration, cond func() error) error {
	begin := time.Now()
	for {
		err := cond()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(min(max(every, time.Since(begin)/20), 10*every)):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// Poll calls cond until it returns nil, at most for the duration within. After
// that, the error includes cond's last one.
func Poll(ctx context.Context, within time.Duration, cond func() error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return poll(ctx, 50*time.Millisecond, cond)
}

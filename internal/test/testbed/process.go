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

// openProcess opens a pidfd for a PID, and returns the process if the predicate still matches it afterwards.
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

// wait waits until the process has exited.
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

// processes returns the host's processes whose arguments match the predicate.
func (h *Host) processes(is func(argv []string) bool) ([]process, error) {
	space, err := os.Readlink(namespaceOf(h.initPID()))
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

// containerProcesses returns the processes in the host's containers, which have their own PID namespaces.
func (h *Host) containerProcesses() (found []process) {
	_ = eachProcess(func(pid int) { // if /proc cannot be read, the processes method has already reported that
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

// parentOf returns the PID of a process's parent, or false if the process has exited.
func parentOf(pid int) (parent int, exists bool) {
	status, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status"))
	_, rest, _ := bytes.Cut(status, []byte("\nPPid:"))
	_, err := fmt.Sscan(string(rest), &parent)
	return parent, err == nil
}

func namespaceOf(pid int) string {
	return filepath.Join("/proc", strconv.Itoa(pid), "ns", "pid")
}

// end sends a signal to the host's processes that match the predicate, and waits until they have exited. It
// is not an error if no process matches.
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

// Crash kills all processes on the host at once, including the engine and its containers. Boot restarts the
// host. StartEngine and StartShoal also restart it, but keep the old /run. Unlike after a real reboot, the
// kernel keeps the host's network settings.
func (h *Host) Crash(ctx context.Context) error {
	found, err := h.processes(func(argv []string) bool { return !slices.Contains(argv, marker) })
	found = append(found, h.containerProcesses()...)
	defer closeAll(found)
	defer thawing(h.cgroup())()
	if err := errors.Join(err, endAll(ctx, unix.SIGKILL, found)); err != nil {
		return err
	}
	// A process stays in its container's cgroup until its parent has reaped it. Engines refuse to start a
	// container whose cgroup is not empty.
	return poll(ctx, 5*time.Millisecond, func() error {
		for _, p := range found {
			if unix.PidfdSendSignal(p.fd, 0, nil, 0) == nil {
				return fmt.Errorf("process %d is a zombie", p.pid)
			}
		}
		return nil
	})
}

// running reports whether the host has a process whose arguments match the predicate.
func (h *Host) running(is func(argv []string) bool) (bool, error) {
	found, err := h.processes(is)
	defer closeAll(found)
	return len(found) > 0, err
}

// CPUTime returns the total user and kernel CPU time used so far by the host's processes that match the predicate.
func (h *Host) CPUTime(is func(argv []string) bool) (all time.Duration, err error) {
	found, err := h.processes(is)
	for _, p := range found {
		defer p.close()
		// from the process's CPU clock, which includes threads that have exited
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^p.pid<<3|2), &used); err != nil { // the clock ID is built as in clock_getcpuclockid(3)
			return 0, fmt.Errorf("processor time of process %d: %w", p.pid, err)
		}
		all += time.Duration(used.Nano())
	}
	return all, err
}

// poll calls cond until it returns nil. If ctx is done first, the returned error includes the last error of
// cond. The interval grows to ten times its initial value, because polling takes CPU time away from the
// awaited work and from other testbeds.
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

// Poll calls cond until it returns nil, for at most the duration within. After a timeout, the returned error
// includes the last error of cond.
func Poll(ctx context.Context, within time.Duration, cond func() error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return poll(ctx, 50*time.Millisecond, cond)
}

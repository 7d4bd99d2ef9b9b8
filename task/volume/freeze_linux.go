package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// Containers are frozen directly through their cgroups instead of being paused by the Docker engine. The
// engine marks a paused container as unhealthy, which would stop its task. Pausing through the engine also
// takes far longer than most of these pauses last.

const (
	cgroupRoot = "/sys/fs/cgroup"
	// freezeTimeout limits how long to wait for processes that are inside a system call, such as a long fsync.
	freezeTimeout = 10 * time.Second
	freezePoll    = time.Millisecond
	// A cgroup v1 that is not frozen after firstThaw is thawed for a moment, and again after twice the time, until lastThaw.
	// A thawed process may begin another long system call, so strict pauses end before the first thaw, and most of
	// freezeTimeout comes after the last one.
	firstThaw = 250 * time.Millisecond
	lastThaw  = 2 * time.Second
)

// freezer describes the control file that freezes a cgroup, and the values to write to the file to freeze and
// unfreeze the cgroup.
type freezer struct {
	file, on, off string
	// state is the path of a cgroup status file. frozen is the line that appears in that file once all
	// processes are frozen.
	state, frozen string
	isV1          bool
}

// freezerOf returns the cgroup freezer of a container. The name of the container's cgroup contains the
// container ID, regardless of the engine's cgroup driver.
func freezerOf(c task.VolumeUser) (f freezer, err error) {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(c.PID), "cgroup"))
	if err != nil {
		return f, errdefs.ErrUnavailable.WithMessage("container " + c.Name + " has just ended")
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		before, after, ok := strings.Cut(fields[len(fields)-1], c.ID)
		if !ok || len(fields) != 3 {
			continue
		}
		// an init system inside the container moves itself to a child cgroup, so drop the child's part of the path
		rest, _, _ := strings.Cut(after, "/")
		group := before + c.ID + rest
		switch {
		case fields[1] == "freezer":
			file := filepath.Join(cgroupRoot, "freezer", group, "freezer.state")
			return freezer{file, "FROZEN", "THAWED", file, "FROZEN", true}, nil
		case fields[1] == "":
			dir := filepath.Join(cgroupRoot, group)
			f = freezer{filepath.Join(dir, "cgroup.freeze"), "1", "0", filepath.Join(dir, "cgroup.events"), "frozen 1", false}
		}
	}
	if !exists(f.file) {
		return f, fmt.Errorf("container %s cannot be paused: it has no cgroup with a freezer", c.Name)
	}
	return f, nil
}

// isFrozen reports whether no process in the cgroup is running. This is also true if the cgroup no longer exists.
func (f freezer) isFrozen() bool {
	text, err := os.ReadFile(f.state)
	return isRemovedCgroup(err) || strings.Contains("\n"+string(text), "\n"+f.frozen+"\n")
}

func (f freezer) set(value string) error {
	file, err := os.OpenFile(f.file, os.O_WRONLY, 0)
	if isRemovedCgroup(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.WriteString(value); !isRemovedCgroup(err) {
		return err
	}
	return nil
}

// await freezes the cgroup, and waits until none of its processes runs.
func (f freezer) await(ctx context.Context) error {
	began := time.Now()
	nextThaw := firstThaw
	for {
		// With cgroup v1, the freeze request must be repeated to catch processes that were just starting.
		if err := f.set(f.on); err != nil {
			return fmt.Errorf("pause a container: %w", err)
		}
		if f.isFrozen() {
			return nil
		}
		wait := freezePoll
		// A thread in execve waits for the other threads of its process to exit, and with cgroup v1, frozen threads cannot
		// exit. The start of every health check can cause that deadlock.
		if f.isV1 && nextThaw <= lastThaw && time.Since(began) >= nextThaw {
			_ = f.set(f.off) // The next request reports errors.
			wait = nextThaw / 10
			nextThaw *= 2
		}
		if !notify.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}

// isRemovedCgroup reports whether err means that a container has exited, before or after a file of its cgroup was opened.
func isRemovedCgroup(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV)
}

// thawScript is a shell script that unfreezes cgroups once its standard input is closed, which also happens
// when the daemon is killed. The arguments are pairs of a value and the file to write the value to.
const thawScript = `trap '' HUP INT TERM; read -r _; while [ $# -gt 0 ]; do echo "$1" >"$2"; shift 2; done`

// freeze suspends all processes of the given containers. A guard process unfreezes the containers if the
// daemon is killed. If the daemon and the guard are both killed, the containers stay frozen until the next
// pause of the same containers ends. began is when the first process was asked to stop.
func freeze(ctx context.Context, containers []task.VolumeUser, limit pauseLimit) (thaw func(), began time.Time, err error) {
	var all []freezer
	// the guard process must not have "shoal" in its name, or "pkill -f shoal" would kill both the daemon and
	// the guard
	args := []string{"-c", thawScript, "thaw"}
	for _, c := range containers {
		f, err := freezerOf(c)
		if err != nil {
			return nil, began, err
		}
		all, args = append(all, f), append(args, f.off, f.file)
	}
	if len(all) == 0 {
		return func() {}, time.Now(), nil
	}
	guard := exec.Command("/bin/sh", args...)
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	alive, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		return nil, began, fmt.Errorf("start the process that unpauses containers if the daemon is killed: %w", err)
	}
	began = time.Now()
	thaw = func() {
		for _, f := range all {
			_ = f.set(f.off) // the error can be ignored because the guard process unfreezes the cgroup again
		}
		if limit.ended != nil {
			limit.ended(time.Since(began))
		}
		_ = alive.Close()
		_ = guard.Wait()
	}
	timeout, tooLong := freezeTimeout, fmt.Errorf("a container did not pause within %s", freezeTimeout)
	if limit.isStrict {
		timeout, tooLong = limit.longest, errLongPause
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, tooLong)
	defer cancel()
	for _, f := range all {
		_ = f.set(f.on) // The containers stop in parallel. The next loop reports errors.
	}
	for _, f := range all {
		if err := f.await(ctx); err != nil {
			thaw()
			return nil, began, err
		}
	}
	return thaw, began, nil
}

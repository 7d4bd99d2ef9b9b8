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

	"shoal/internal/notify"
	"shoal/task"
)

// Containers are frozen by their cgroups, not by the engine: that marks a paused container as unhealthy,
// which would end its task, and takes far longer than most pauses.

const (
	cgroupRoot = "/sys/fs/cgroup"
	// freezeTimeout bounds the wait for processes that are inside a system call, such as a long fsync.
	freezeTimeout = 10 * time.Second
	freezePoll    = time.Millisecond
)

// freezer is the file that freezes a cgroup, with what it takes.
type freezer struct {
	file, on, off string
	// state is the file that has the line frozen once all processes are.
	state, frozen string
}

// freezerOf returns that of a container. Its cgroup has its ID in its name, whatever the engine's driver is.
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
		rest, _, _ := strings.Cut(after, "/") // an init system in the container moves to a cgroup below
		group := before + c.ID + rest
		switch {
		case fields[1] == "freezer":
			file := filepath.Join(cgroupRoot, "freezer", group, "freezer.state")
			return freezer{file, "FROZEN", "THAWED", file, "FROZEN"}, nil
		case fields[1] == "":
			dir := filepath.Join(cgroupRoot, group)
			f = freezer{filepath.Join(dir, "cgroup.freeze"), "1", "0", filepath.Join(dir, "cgroup.events"), "frozen 1"}
		}
	}
	if !exists(f.file) {
		return f, fmt.Errorf("container %s cannot be paused: it has no cgroup with a freezer", c.Name)
	}
	return f, nil
}

// isFrozen reports whether no process of the cgroup runs, which includes that it has ended.
func (f freezer) isFrozen() bool {
	text, err := os.ReadFile(f.state)
	return errors.Is(err, fs.ErrNotExist) || strings.Contains("\n"+string(text), "\n"+f.frozen+"\n")
}

func (f freezer) set(value string) error {
	file, err := os.OpenFile(f.file, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteString(value)
	return err
}

// thawScript waits for the end of its input, which also comes when the daemon is killed. Its arguments
// are pairs of a value and a file.
const thawScript = `trap '' HUP INT TERM; read -r _; while [ $# -gt 0 ]; do echo "$1" >"$2"; shift 2; done`

// freeze stops all processes of some containers. If daemon and guard are both killed, the next pause
// of the same containers ends this one, too.
func freeze(ctx context.Context, containers []task.VolumeUser) (thaw func(), err error) {
	var all []freezer
	args := []string{"-c", thawScript, "thaw"} // not named after shoal, or "pkill -f shoal" would end both
	for _, c := range containers {
		f, err := freezerOf(c)
		if err != nil {
			return nil, err
		}
		all, args = append(all, f), append(args, f.off, f.file)
	}
	if len(all) == 0 {
		return func() {}, nil
	}
	guard := exec.Command("/bin/sh", args...)
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	alive, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the process that ends a pause if the daemon is killed: %w", err)
	}
	thaw = func() {
		for _, f := range all {
			_ = f.set(f.off) // the guard does it once more
		}
		_ = alive.Close()
		_ = guard.Wait()
	}
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	for _, f := range all {
		// Version 1 needs to be told again about processes that were starting.
		for err = f.set(f.on); err == nil && !f.isFrozen(); err = f.set(f.on) {
			if !notify.Sleep(ctx, freezePoll) {
				thaw()
				return nil, fmt.Errorf("a container did not pause within %s", freezeTimeout)
			}
		}
		if err != nil {
			thaw()
			return nil, fmt.Errorf("pause a container: %w", err)
		}
	}
	return thaw, nil
}

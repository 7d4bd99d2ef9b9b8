package testbed

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/shoal-cluster/shoal/network/netkit"

	"golang.org/x/sys/unix"
)

// marker is a command line argument of the init process of every testbed host. It lets a testbed find its
// processes even if its creator was killed before it could store their PIDs.
const marker = "shoal-testbed-holder"

// holderScript is the init process (PID 1) of a testbed host. It keeps the host's namespaces alive. While the
// shell waits, it also reaps orphaned processes of the host's daemons.
const holderScript = `while :; do sleep 3600 & wait; done`

// allNamespaces are the namespaces that each testbed host gets. They include a PID namespace, so killing the
// host's PID 1 kills all its processes, including containers.
const allNamespaces = unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC

// startHolder starts a host's init process in new namespaces. The process outlives the calling process and
// keeps the namespaces alive. findHolders finds the process again by dir and name.
func startHolder(dir, name string) (int, error) {
	cmd := exec.Command("/bin/sh", "-c", holderScript, marker, dir, name)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: allNamespaces, Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start the namespaces of %s: %w", name, err)
	}
	go func() { _ = cmd.Wait() }() // Reap the process after Down has killed it.
	return cmd.Process.Pid, nil
}

// findHolders returns the PIDs of the init processes of the testbed in dir, keyed by host name.
func findHolders(dir string) (map[string]int, error) {
	found := make(map[string]int)
	err := eachProcess(func(pid int) {
		argv := cmdline(pid)
		if len(argv) == 6 && argv[3] == marker && argv[4] == dir && isFirst(pid) {
			found[argv[5]] = pid
		}
	})
	return found, err
}

// isFirst reports whether a process is PID 1 in its PID namespace. Checking the command line is not enough,
// because a shell's children have the same command line until they call exec.
func isFirst(pid int) bool {
	status, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status"))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(status)) {
		if numbers, ok := strings.CutPrefix(line, "NSpid:"); ok {
			fields := strings.Fields(numbers) // The PID in the outermost namespace is listed first.
			return len(fields) > 1 && fields[len(fields)-1] == "1"
		}
	}
	return false
}

// enter runs fn on a thread that has joined namespaces of process pid, so that
// processes started by fn are in them.
func enter(pid, namespaces int, fn func() error) error {
	return netkit.OnOwnThread(func() error {
		fd, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			return fmt.Errorf("open process %d: %w", pid, err)
		}
		defer unix.Close(fd)
		// If the PID was reused, a command such as "systemctl reboot" would run on the real machine.
		if namespaces&unix.CLONE_NEWPID != 0 && !isFirst(pid) {
			return fmt.Errorf("process %d is not the init process of a test host", pid)
		}
		if namespaces&unix.CLONE_NEWNS != 0 {
			// A mount namespace cannot be joined while the working
			// directory is shared with other threads.
			if err := unix.Unshare(unix.CLONE_FS); err != nil {
				return fmt.Errorf("unshare file system state: %w", err)
			}
		}
		if err := unix.Setns(fd, namespaces); err != nil {
			return fmt.Errorf("join namespaces of process %d: %w", pid, err)
		}
		return fn()
	})
}

// eachProcess calls fn for every process on this machine.
func eachProcess(fn func(pid int)) error {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return fmt.Errorf("list processes: %w", err)
	}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			fn(pid)
		}
	}
	return nil
}

// cmdline returns a process's argument list, or nil if it has ended.
func cmdline(pid int) []string {
	raw, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	if err != nil || len(raw) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(raw), "\x00"), "\x00")
}

package lease

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// idLength is the length of a full container ID. A shorter string could match the name of an unrelated cgroup.
const idLength = 64

// inContainer reports whether a process belongs to a container, by looking for the container ID in the
// process's cgroup name. This works with every cgroup driver and version, even before the container's program
// has started.
func inContainer(pid int, containerID string) bool {
	groups, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	return err == nil && len(containerID) == idLength && bytes.Contains(groups, []byte(containerID))
}

// send sends a signal to a process if the process belongs to the given container, and reports whether it
// belongs to the container.
func send(pid int, containerID string, sig syscall.Signal) bool {
	if !inContainer(pid, containerID) {
		return false
	}
	// FindProcess opens a pidfd. Checking the container again afterwards ensures that the pidfd does not
	// refer to another process that has reused the PID.
	p, _ := os.FindProcess(pid) // never fails on Linux
	defer func() { _ = p.Release() }()
	if !inContainer(pid, containerID) {
		return false
	}
	_ = p.Signal(sig) // the process may have exited already
	return true
}

// Sees implements Machine.
func (Host) Sees(l Lease) bool { return inContainer(l.PID, l.Container) }

// Signal implements Machine.
func (Host) Signal(l Lease) { send(l.PID, l.Container, signalNumber(l.Signal)) }

// Kill implements Machine. Processes that are forked while Kill runs exit together with the container's init process.
func (Host) Kill(containerID string) bool {
	all, err := os.ReadDir("/proc")
	found := err != nil
	for _, entry := range all {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && send(pid, containerID, unix.SIGKILL) {
			found = true
		}
	}
	return found
}

// These are the numbers that Docker engines use for the first and last real-time signals.
const (
	sigRTMin = 34
	sigRTMax = 64
)

// signalNumber converts a signal name or number that api.KnownSignal accepts to a signal. It returns SIGTERM
// for any other text.
func signalNumber(name string) syscall.Signal {
	if n, err := strconv.Atoi(name); err == nil {
		return syscall.Signal(n)
	}
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	for prefix, base := range map[string]int{"RTMIN": sigRTMin, "RTMAX": sigRTMax} {
		if offset, ok := strings.CutPrefix(name, prefix); ok {
			n, _ := strconv.Atoi(offset) // 0 if the name has no offset
			return syscall.Signal(base + n)
		}
	}
	if sig := unix.SignalNum("SIG" + name); sig != 0 {
		return sig
	}
	return unix.SIGTERM
}

package lease

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// idLength is that of a container's full ID. A shorter text could be part of any cgroup's name.
const idLength = 64

// inContainer reports whether a process belongs to a container. Its cgroup has the container's ID
// in its name, with every driver and version, and before the container's own program begins.
func inContainer(pid int, containerID string) bool {
	groups, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	return err == nil && len(containerID) == idLength && bytes.Contains(groups, []byte(containerID))
}

// send signals a process if it belongs to a container, and reports whether it does.
func send(pid int, containerID string, sig syscall.Signal) bool {
	if !inContainer(pid, containerID) {
		return false
	}
	// This opens a pidfd. Looking again afterwards makes sure that it is not that of another process,
	// which got the number meanwhile.
	p, _ := os.FindProcess(pid) // never fails on Linux
	defer func() { _ = p.Release() }()
	if !inContainer(pid, containerID) {
		return false
	}
	_ = p.Signal(sig) // it may have ended
	return true
}

// Sees implements Machine.
func (Host) Sees(l Lease) bool { return inContainer(l.PID, l.Container) }

// Signal implements Machine.
func (Host) Signal(l Lease) { send(l.PID, l.Container, signalNumber(l.Signal)) }

// Kill implements Machine. What a process forks meanwhile ends with the container's first one.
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

// The real-time signals, as engines number them.
const (
	sigRTMin = 34
	sigRTMax = 64
)

// signalNumber returns the signal for what api.KnownSignal accepts, and SIGTERM for anything else.
func signalNumber(name string) syscall.Signal {
	if n, err := strconv.Atoi(name); err == nil {
		return syscall.Signal(n)
	}
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	for prefix, base := range map[string]int{"RTMIN": sigRTMin, "RTMAX": sigRTMax} {
		if offset, ok := strings.CutPrefix(name, prefix); ok {
			n, _ := strconv.Atoi(offset) // 0 if there is none
			return syscall.Signal(base + n)
		}
	}
	if sig := unix.SignalNum("SIG" + name); sig != 0 {
		return sig
	}
	return unix.SIGTERM
}

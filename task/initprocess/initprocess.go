// Package initprocess asks the kernel whether a container's process 1 would react to a signal. Whatever it cannot find
// out counts as a reaction.
package initprocess

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Process is process 1 of a container.
type Process struct {
	containerID string
	// files is the process's directory in /proc.
	files fs.FS
}

// Of returns the process that the engine reports for a container.
func Of(containerID string, pid int) Process {
	return Process{containerID: containerID, files: os.DirFS("/proc/" + strconv.Itoa(pid))}
}

// attempts is how often Ignores looks at a process that is not asleep, such as a shell between two commands.
const attempts = 3

// Ignores reports whether the kernel would certainly drop a signal, which is a name or a number.
func (p Process) Ignores(signal string) bool {
	number := signalNumber(signal)
	// The daemon may have other process IDs than the engine, or the process may be the sandbox of another runtime.
	if number < 1 || number > 64 || !strings.Contains(p.read("cgroup"), p.containerID) {
		return false
	}
	for range attempts {
		// While a process waits in sigwait, its status does not show the signals that it waits for. So the system call
		// counts, too. The numbers of context switches tell whether the process has run between the two reads.
		before, call, after := p.status(), p.read("syscall"), p.status()
		if before == after && after.isAsleep {
			return after.isInit && after.reactsTo&(1<<(number-1)) == 0 && isOtherCallThanSigwait(call)
		}
	}
	return false
}

// status is the part of /proc/PID/status that decides what a signal does.
type status struct {
	isAsleep bool
	// isInit is true for process 1 of a PID namespace.
	isInit bool
	// reactsTo has a bit for each signal that the process catches or blocks. A process blocks a signal to read it later.
	reactsTo uint64
	switches string
}

func (p Process) status() status {
	fields := map[string]string{}
	for line := range strings.Lines(p.read("status")) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	caught, caughtErr := strconv.ParseUint(fields["SigCgt"], 16, 64)
	blocked, blockedErr := strconv.ParseUint(fields["SigBlk"], 16, 64)
	if caughtErr != nil || blockedErr != nil {
		return status{}
	}
	return status{
		isAsleep: strings.HasPrefix(fields["State"], "S"),
		isInit:   strings.HasSuffix(fields["NSpid"], "\t1"),
		reactsTo: caught | blocked,
		switches: fields["voluntary_ctxt_switches"] + " " + fields["nonvoluntary_ctxt_switches"],
	}
}

// isOtherCallThanSigwait interprets /proc/PID/syscall, which begins with the number of the call in which a process sleeps.
func isOtherCallThanSigwait(text string) bool {
	first, _, _ := strings.Cut(text, " ")
	number, err := strconv.Atoi(first)
	return err == nil && !slices.Contains(sigwaitCalls(), number)
}

// sigwaitCalls returns the numbers of rt_sigtimedwait on this machine, and for 32-bit programs on x86 and ARM.
func sigwaitCalls() []int { return []int{nativeSigwait, 177, 421} }

// These are the states of TCP sockets without a connection in the kernel's tables.
const (
	socketTimeWait  = "06"
	socketClosed    = "07"
	socketListening = "0A"
)

// HasConnections reports whether the process's network namespace may have a TCP connection, in either direction.
func (p Process) HasConnections() bool {
	for _, name := range []string{"net/tcp", "net/tcp6"} {
		table, err := fs.ReadFile(p.files, name)
		if name == "net/tcp6" && errors.Is(err, fs.ErrNotExist) {
			continue // The kernel has no IPv6.
		}
		if err != nil || hasConnection(string(table)) {
			return true
		}
	}
	return false
}

func hasConnection(table string) bool {
	_, rows, _ := strings.Cut(table, "\n")
	for row := range strings.Lines(rows) {
		fields := strings.Fields(row)
		if len(fields) < 4 || !slices.Contains([]string{socketTimeWait, socketClosed, socketListening}, fields[3]) {
			return true
		}
	}
	return false
}

// read returns the content of a file, or "" if the process has exited or may not be inspected.
func (p Process) read(name string) string {
	content, _ := fs.ReadFile(p.files, name)
	return string(content)
}

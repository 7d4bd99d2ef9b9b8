package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// samplesPerWindow is how often the watchdog looks at the process during one stall limit.
	samplesPerWindow = 60
	// clockTick is the unit of CPU time in /proc.
	clockTick = 10 * time.Millisecond
	// dumpTimeout is how long a process may take to print its goroutines.
	dumpTimeout = time.Minute
)

// watchdog ends a child process that hangs.
type watchdog struct {
	cpuLimit   time.Duration
	stallLimit time.Duration

	// The current window began when the process had used startCPU.
	startCPU      time.Duration
	samples       int
	activeSamples int
}

// sample is the state of a process at one moment.
type sample struct {
	cpu time.Duration
	// activeThread is the ID of the busiest thread that is not sleeping, or 0.
	activeThread int
}

// watch returns when the process has exited or was killed. It returns why it ended the process, or "".
func (w *watchdog) watch(process *os.Process, exited <-chan struct{}) string {
	ticker := time.NewTicker(w.stallLimit / samplesPerWindow)
	defer ticker.Stop()
	for {
		select {
		case <-exited:
			return ""
		case <-ticker.C:
		}
		current := sampleProcess(process.Pid)
		if reason := w.evaluate(current); reason != "" {
			quit(process, current.activeThread, exited)
			return reason
		}
	}
}

// evaluate adds a sample, and returns why the process counts as hung, or "".
//
// A stalled process still uses a little CPU time in the runtime's monitor thread, and a healthy process on a loaded
// machine may get just as little. The difference is that the healthy process has a thread that waits for a CPU.
func (w *watchdog) evaluate(current sample) string {
	if current.cpu > w.cpuLimit {
		return fmt.Sprintf("the story used more than %s of CPU time", w.cpuLimit)
	}
	w.samples++
	if current.activeThread != 0 {
		w.activeSamples++
	}
	if w.samples < samplesPerWindow {
		return ""
	}
	isIdle := current.cpu-w.startCPU < w.stallLimit/10 && w.activeSamples < samplesPerWindow/2
	if isIdle {
		return fmt.Sprintf("the story made no progress for %s of real time", w.stallLimit)
	}
	w.startCPU = current.cpu
	w.samples = 0
	w.activeSamples = 0
	return ""
}

// quit makes the Go runtime print all goroutines and exit. The process is PID 1 of its namespace, so SIGQUIT has an
// effect only while the process handles it, and SIGKILL has to follow.
func quit(process *os.Process, thread int, exited <-chan struct{}) {
	// The runtime cannot print the stack of a goroutine that is running on another thread, so the signal goes to
	// the busy thread. Signals to the process fail only if it has already exited.
	if thread == 0 || syscall.Tgkill(process.Pid, thread, syscall.SIGQUIT) != nil {
		_ = process.Signal(syscall.SIGQUIT)
	}
	select {
	case <-exited:
	case <-time.After(dumpTimeout):
		_ = process.Kill()
	}
}

func sampleProcess(pid int) sample {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	var current sample
	_, current.cpu = readStat(dir)
	// An error means that the process has just exited.
	threads, _ := os.ReadDir(filepath.Join(dir, "task"))
	var most time.Duration
	for _, thread := range threads {
		isActive, cpu := readStat(filepath.Join(dir, "task", thread.Name()))
		if isActive && cpu >= most {
			most = cpu
			current.activeThread, _ = strconv.Atoi(thread.Name())
		}
	}
	return current
}

// readStat reads the state and the CPU time of a process or thread. It returns zero values after its exit.
func readStat(dir string) (isActive bool, cpu time.Duration) {
	data, _ := os.ReadFile(filepath.Join(dir, "stat"))
	// The fields follow the command name, which is in parentheses and may contain spaces. See proc_pid_stat(5).
	const stateField, userField, systemField = 0, 11, 12
	text := string(data)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) <= systemField {
		return false, 0
	}
	user, _ := strconv.Atoi(fields[userField])
	system, _ := strconv.Atoi(fields[systemField])
	return fields[stateField] != "S", time.Duration(user+system) * clockTick
}

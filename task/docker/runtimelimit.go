package docker

import (
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// RuntimeLimit finds the hard limit of open files that containers inherit from containerd. The engine's API reports
// neither that limit nor containerd's process.
type RuntimeLimit struct {
	// Proc is the host's /proc.
	Proc fs.FS

	mu   sync.Mutex
	pids []string // pids lists the processes of containerd that the last search has found.
}

// MaxOpenFiles returns the hard limit, or 0 if it is unknown. If the host runs several instances of containerd, it
// returns the lowest limit, which each of them can grant.
func (r *RuntimeLimit) MaxOpenFiles() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pids) == 0 || slices.ContainsFunc(r.pids, r.isOtherProcess) {
		all, _ := fs.Glob(r.Proc, "[1-9]*") // The pattern is valid.
		r.pids = slices.DeleteFunc(all, r.isOtherProcess)
	}
	if len(r.pids) == 0 {
		return 0
	}
	// The kernel refuses more than nr_open, even if a process has got a higher limit before that setting was lowered.
	lowest := number(r.fields("sys/fs/nr_open", ""), 0)
	for _, pid := range r.pids {
		lowest = min(lowest, number(r.fields(pid+"/limits", "Max open files"), 1))
	}
	return lowest
}

// isOtherProcess reports whether a process is not the host's containerd. A process of another user or in a container
// can have the same name, and must not decide the limits of tasks.
func (r *RuntimeLimit) isOtherProcess(pid string) bool {
	if !slices.Equal(r.fields(pid+"/comm", ""), []string{"containerd"}) {
		return true
	}
	users := r.fields(pid+"/status", "Uid:")
	isRoot := len(users) > 0 && users[0] == "0"
	isInContainer := len(r.fields(pid+"/status", "NSpid:")) > 1 // A process has one ID for each level of PID namespaces.
	return !isRoot || isInContainer
}

// fields returns the words after a prefix in the first line of a file that has the prefix.
func (r *RuntimeLimit) fields(file, prefix string) []string {
	text, _ := fs.ReadFile(r.Proc, file) // A process may exit at any time.
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			return strings.Fields(rest)
		}
	}
	return nil
}

// number returns one of the words as a number, or 0.
func number(words []string, index int) int64 {
	if index >= len(words) {
		return 0
	}
	n, _ := strconv.ParseInt(words[index], 10, 64) // The result is 0 for other text.
	return n
}

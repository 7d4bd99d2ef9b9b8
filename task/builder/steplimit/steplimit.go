// Package steplimit gives the steps of BuildKit's builds a low CPU priority and a memory limit, so that a build cannot
// take down the tasks beside it. The engine's API accepts such limits, but passes none of them on to BuildKit. So the
// package looks for the steps' cgroups while a build runs, and changes them directly.
package steplimit

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// CPUShares is the CPU weight of a build: a tenth of a container's default.
	CPUShares     = defaultShares / 10
	defaultShares = 1024

	// pollInterval is the longest time for which a new step runs without limits.
	pollInterval = 50 * time.Millisecond
	// maxReserve limits the memory that an automatic limit leaves to the rest of the node.
	maxReserve = 256 << 20
)

// Host is the directory that has proc and sys. It is "/" except in tests.
type Host string

func (h Host) path(names ...string) string {
	return filepath.Join(append([]string{string(h)}, names...)...)
}

// MemoryLimit returns the limit in bytes for a step that already uses some memory, or 0 for no limit. The automatic limit
// is the memory that the node has available, except for a twentieth of all memory.
func (h Host) MemoryLimit(setting api.BuildMemory, used int64) int64 {
	if setting.IsSet {
		return setting.Bytes
	}
	info := readValues(h.path("proc/meminfo"))
	total, available := info["MemTotal:"]<<10, info["MemAvailable:"]<<10
	if total == 0 {
		return 0
	}
	return max(api.MinBuildMemory, used+available-min(total/20, maxReserve))
}

// Watcher limits the steps that an engine starts.
type Watcher struct {
	host   Host
	memory api.BuildMemory
	// dir has a directory for each running step, named after its ID.
	dir string
	// earlier has the steps that were there before the build. They belong to other builds, or a crash has left them.
	earlier map[string]bool
	steps   map[string]cgroup
	// lowered has the weights that outlive a step.
	lowered map[weight]bool
}

// NewWatcher returns a Watcher for the engine with this data directory. It fails if the node cannot see that directory.
func NewWatcher(host Host, engineDir string, memory api.BuildMemory) (*Watcher, error) {
	w := &Watcher{
		host:    host,
		memory:  memory,
		dir:     filepath.Join(engineDir, "buildkit", "executor"),
		steps:   map[string]cgroup{},
		lowered: map[weight]bool{},
	}
	var err error
	w.earlier, err = w.runningSteps()
	return w, err
}

// Run limits the engine's new steps until ctx is canceled. BuildKit does not say to which build a step belongs.
func (w *Watcher) Run(ctx context.Context) {
	defer w.restoreWeights()
	for notify.Sleep(ctx, pollInterval) {
		w.limitSteps()
	}
}

func (w *Watcher) runningSteps() (map[string]bool, error) {
	entries, err := os.ReadDir(w.dir)
	ids := map[string]bool{}
	for _, entry := range entries {
		if entry.IsDir() && !w.earlier[entry.Name()] {
			ids[entry.Name()] = true
		}
	}
	return ids, err
}

// limitSteps sets all limits again each time, because the available memory changes, steps start processes, and the
// Watcher of another build restores the weight that steps share.
func (w *Watcher) limitSteps() {
	running, _ := w.runningSteps() // The build itself reports a failure of the engine.
	for id := range running {
		group, isKnown := w.steps[id]
		if !isKnown {
			if group, isKnown = w.host.findCgroup(id); !isKnown {
				continue
			}
			w.steps[id] = group
		}
		group.weight.set(CPUShares)
		if group.weight.isShared {
			w.lowered[group.weight] = true
		}
		group.limitMemory(w.host.MemoryLimit(w.memory, group.memoryInUse()))
		// If the node runs out of memory nevertheless, the kernel kills the build's processes first.
		for _, pid := range group.processes() {
			write(w.host.path("proc", pid, "oom_score_adj"), 1000)
		}
	}
}

func (w *Watcher) restoreWeights() {
	for shared := range w.lowered {
		shared.set(defaultShares)
	}
}

// readValues parses a file of the kernel whose lines begin with a name and a number. A missing file has no values.
func readValues(path string) map[string]int64 {
	values := map[string]int64{}
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			values[fields[0]], _ = strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return values
}

// write writes a number to an existing file of the kernel. It ignores errors, because a step may exit at any time, and a
// build must also run on a kernel that does not have a controller.
func write(path string, value int64) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return
	}
	defer file.Close()
	_, _ = file.WriteString(strconv.FormatInt(value, 10))
}

package steplimit

import (
	"os"
	"path"
	"path/filepath"
	"strings"
)

// cgroup has the directories of one step. With cgroup v2, they are in one hierarchy.
type cgroup struct {
	memoryDir string // "" if the kernel has no memory controller
	isV2      bool
	weight    weight
}

// weight is the cgroup in which a step competes with the engine's containers for CPU time.
type weight struct {
	dir  string // "" if the kernel has no CPU controller
	isV2 bool
	// isShared is set if that is the parent of all steps, as with the engine's cgroup driver cgroupfs.
	isShared bool
}

// findCgroup finds a step by its processes. The path of its cgroup depends on the engine's configuration and on the
// engine's own cgroup, but always ends with the step's ID.
func (h Host) findCgroup(id string) (cgroup, bool) {
	entries, _ := os.ReadDir(h.path("proc")) // Without /proc, there is nothing to find.
	for _, entry := range entries {
		if name := entry.Name(); name[0] < '0' || name[0] > '9' {
			continue
		}
		text, err := os.ReadFile(h.path("proc", entry.Name(), "cgroup"))
		if err != nil {
			continue
		}
		if group, ok := parseCgroup(string(text), id, h.path("sys/fs/cgroup")); ok {
			return group, true
		}
	}
	return cgroup{}, false
}

// parseCgroup parses /proc/PID/cgroup. It reports whether the process has entered all cgroups of the step.
func parseCgroup(text, id, mounts string) (group cgroup, ok bool) {
	paths := map[string]string{} // by controller; "" is the hierarchy of cgroup v2
	for line := range strings.Lines(text) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); len(fields) == 3 {
			for controller := range strings.SplitSeq(fields[1], ",") {
				paths[controller] = fields[2]
			}
		}
	}
	group.isV2 = paths["cpu"] == "" && paths["memory"] == ""
	dirs := map[string]string{}
	for _, controller := range []string{"cpu", "memory"} {
		hierarchy := controller
		if group.isV2 {
			hierarchy = ""
		}
		switch name := paths[hierarchy]; {
		case name == "":
		case !strings.HasSuffix(name, id):
			return cgroup{}, false
		default:
			dirs[controller] = filepath.Join(mounts, hierarchy, name)
		}
	}
	group.memoryDir = dirs["memory"]
	group.weight = weight{dir: dirs["cpu"], isV2: group.isV2}
	if parent := path.Dir(group.weight.dir); path.Base(parent) == "buildkit" {
		group.weight.dir, group.weight.isShared = parent, true
	}
	return group, len(dirs) > 0
}

func (w weight) set(shares int64) {
	switch {
	case w.dir == "":
	case w.isV2:
		const defaultWeight = 100
		write(filepath.Join(w.dir, "cpu.weight"), (shares*defaultWeight+defaultShares/2)/defaultShares)
	default:
		write(filepath.Join(w.dir, "cpu.shares"), shares)
	}
}

// memoryInUse leaves out the page cache, which the node counts as available.
func (g cgroup) memoryInUse() int64 {
	if g.memoryDir == "" {
		return 0
	}
	stat := readValues(filepath.Join(g.memoryDir, "memory.stat"))
	if g.isV2 {
		return stat["anon"] + stat["shmem"]
	}
	return stat["total_rss"] + stat["total_shmem"]
}

// limitMemory does not limit swap, so that a build on a small server can still use it.
func (g cgroup) limitMemory(bytes int64) {
	switch {
	case g.memoryDir == "" || bytes == 0:
	case g.isV2:
		write(filepath.Join(g.memoryDir, "memory.max"), bytes)
	default:
		write(filepath.Join(g.memoryDir, "memory.limit_in_bytes"), bytes)
	}
}

func (g cgroup) processes() []string {
	if g.memoryDir == "" {
		return nil
	}
	text, _ := os.ReadFile(filepath.Join(g.memoryDir, "cgroup.procs")) // The step may have exited.
	return strings.Fields(string(text))
}

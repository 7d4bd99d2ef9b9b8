package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// firstPID is above the highest PID of Linux, so a signal for a simulated process cannot reach a real process.
const firstPID = 5_000_000

// Kernel has the files in /proc and /sys/fs/cgroup from which a node learns about its containers, and through which it
// freezes them. All engines of a process share one Kernel.
//
// Metrics are in cgroup v2 files. The freezer is that of cgroup v1, because there the file that takes the request also
// shows the state, so that an ordinary file behaves correctly.
type Kernel struct {
	proc, cgroups string
	processes     atomic.Int64
}

// MountFakeKernel replaces /proc and /sys/fs/cgroup with file systems in memory. The real proc file system is mounted in
// dir, and /proc has links to its entries, such as self. The caller must be the first process of new PID and mount
// namespaces.
func MountFakeKernel(dir string) (*Kernel, error) {
	if os.Getpid() != 1 {
		return nil, errors.New("cannot replace /proc: this process is not the first process of its own PID namespace")
	}
	// A new mount namespace still passes its mounts on to the namespace that it was copied from.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return nil, fmt.Errorf("make the mounts private: %w", err)
	}
	realProc, err := filepath.Abs(filepath.Join(dir, "proc"))
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(realProc, 0o755); err != nil {
		return nil, err
	}
	k := &Kernel{proc: "/proc", cgroups: "/sys/fs/cgroup"}
	for _, m := range []struct{ kind, dir string }{{"proc", realProc}, {"tmpfs", k.proc}, {"tmpfs", k.cgroups}} {
		if err := unix.Mount(m.kind, m.dir, m.kind, unix.MS_NOSUID|unix.MS_NODEV, ""); err != nil {
			return nil, fmt.Errorf("mount %s on %s: %w", m.kind, m.dir, err)
		}
	}
	if err := writeFiles(k.proc, hostFiles()); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(realProc)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		err := os.Symlink(filepath.Join(realProc, entry.Name()), filepath.Join(k.proc, entry.Name()))
		if err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
	}
	return k, nil
}

// hostFiles describes an idle host with the resources that the engine reports, so that the load of the real machine
// has no effect on a simulation.
func hostFiles() map[string]string {
	const ticks = " 100 0 100 10000 0 0 0 0 0 0\n"
	var stat strings.Builder
	stat.WriteString("cpu " + ticks)
	for cpu := range HostCPUs {
		stat.WriteString("cpu" + strconv.Itoa(cpu) + ticks)
	}
	const total = HostMemory >> 10
	return map[string]string{
		"stat":    stat.String(),
		"meminfo": fmt.Sprintf("MemTotal: %d kB\nMemFree: %d kB\nMemAvailable: %[2]d kB\n", total, total*3/4),
	}
}

func writeFiles(dir string, files map[string]string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// cgroup has the directories of a running container. A nil cgroup is never frozen, and has nothing to remove.
type cgroup struct {
	pid                    int
	proc, unified, freezer string
}

// appMemory is the memory that every application uses.
const appMemory = 4 << 20

// addProcess gives a container a PID and creates its files. A memory limit of 0 means no limit.
func (k *Kernel) addProcess(containerID string, memoryLimit int64) (*cgroup, error) {
	pid := firstPID + int(k.processes.Add(1))
	name := "/docker/" + containerID
	g := &cgroup{
		pid:     pid,
		proc:    filepath.Join(k.proc, strconv.Itoa(pid)),
		unified: filepath.Join(k.cgroups, name),
		freezer: filepath.Join(k.cgroups, "freezer", name),
	}
	limit := "max"
	if memoryLimit > 0 {
		limit = strconv.FormatInt(memoryLimit, 10)
	}
	return g, errors.Join(
		writeFiles(g.proc, map[string]string{"cgroup": "1:freezer:" + name + "\n0::" + name + "\n"}),
		writeFiles(g.freezer, map[string]string{"freezer.state": "THAWED\n"}),
		writeFiles(g.unified, map[string]string{
			"cpu.stat":       "usage_usec 0\n",
			"memory.current": strconv.Itoa(appMemory) + "\n",
			"memory.max":     limit + "\n",
			"pids.current":   "1\n",
		}),
	)
}

func (g *cgroup) frozen() bool {
	if g == nil {
		return false
	}
	state, err := os.ReadFile(filepath.Join(g.freezer, "freezer.state"))
	return err == nil && strings.HasPrefix(string(state), "FROZEN")
}

// setCPUTime overwrites the file without truncating it, because a reader takes an empty file to mean that the container
// has exited. The number never gets shorter.
func (g *cgroup) setCPUTime(total time.Duration) error {
	file, err := os.OpenFile(filepath.Join(g.unified, "cpu.stat"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "usage_usec %d\n", total.Microseconds())
	return errors.Join(err, file.Close())
}

func (g *cgroup) remove() {
	if g == nil {
		return
	}
	for _, dir := range []string{g.proc, g.unified, g.freezer} {
		_ = os.RemoveAll(dir) // The directories are in memory and belong to this process, so removing them does not fail.
	}
}

package volume

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/task"
)

// containerIDs matches the ID in the name of a container's cgroup, with every cgroup driver.
var containerIDs = lazyregexp.New(`[0-9a-f]{64}`)

// FindWriters returns the containers that have one of the directories, or a part of it, mounted with write access. It
// asks the kernel, so it needs no engine, and also finds containers that have outlived their engine.
func FindWriters(dirs []string) (writers []task.VolumeUser, _ error) {
	sources, err := mountSources(dirs)
	if err != nil {
		return nil, err
	}
	containers, err := processesByContainer()
	if err != nil {
		return nil, fmt.Errorf("list the processes of containers: %w", err)
	}
	writes := func(m *procfs.MountInfo) bool {
		_, isWritable := m.Options["rw"]
		return isWritable && slices.ContainsFunc(sources, func(s mountSource) bool {
			return s.device == m.MajorMinorVer && api.PathContains(s.path, m.Root)
		})
	}
	for id, processes := range containers {
		for _, p := range processes {
			mounts, err := p.MountInfo()
			if err != nil {
				continue // The process has exited, but others of the container may still run.
			}
			if slices.ContainsFunc(mounts, writes) {
				writers = append(writers, task.VolumeUser{ID: id, Name: id[:12], PID: p.PID, Writes: true})
			}
			break
		}
	}
	return writers, nil
}

// mountSource is a directory as the mount tables of all namespaces name it: by its device, and its path in that file system.
type mountSource struct{ device, path string }

func mountSources(dirs []string) (sources []mountSource, _ error) {
	mounts, err := procfs.GetMounts()
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	escape := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)
	for _, dir := range dirs {
		resolved, err := filepath.EvalSymlinks(dir)
		if err != nil {
			return nil, err
		}
		resolved = escape.Replace(resolved)
		var nearest *procfs.MountInfo
		for _, m := range mounts {
			if api.PathContains(m.MountPoint, resolved) && (nearest == nil || len(m.MountPoint) >= len(nearest.MountPoint)) {
				nearest = m
			}
		}
		if nearest == nil {
			return nil, fmt.Errorf("the mount table has no entry for %s", dir)
		}
		path := filepath.Join(nearest.Root, strings.TrimPrefix(resolved, nearest.MountPoint))
		sources = append(sources, mountSource{device: nearest.MajorMinorVer, path: path})
	}
	return sources, nil
}

// processesByContainer returns the processes of each container. The main process, which is the oldest, comes first.
func processesByContainer() (map[string][]procfs.Proc, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	own := containerOf(os.Getpid()) // The whole host may be a container.
	containers := map[string][]procfs.Proc{}
	started := map[int]uint64{}
	for _, p := range all {
		id := containerOf(p.PID)
		if id == "" || id == own {
			continue
		}
		if stat, err := p.Stat(); err == nil {
			started[p.PID] = stat.Starttime
			containers[id] = append(containers[id], p)
		}
	}
	for _, processes := range containers {
		slices.SortFunc(processes, func(a, b procfs.Proc) int {
			return cmp.Or(cmp.Compare(started[a.PID], started[b.PID]), cmp.Compare(a.PID, b.PID))
		})
	}
	return containers, nil
}

// containerOf returns the ID of the innermost container of a process, or "".
func containerOf(pid int) (id string) {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // A process that has exited is in no container.
	var innermost []string
	for line := range strings.Lines(string(groups)) {
		if ids := containerIDs().FindAllString(line, -1); len(ids) > len(innermost) {
			innermost = ids
		}
	}
	if len(innermost) == 0 {
		return ""
	}
	return innermost[len(innermost)-1]
}

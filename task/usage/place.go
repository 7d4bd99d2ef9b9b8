package usage

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// place holds the cgroup and /proc paths from which a container's metrics are read.
type place struct {
	pid int
	// unified is the container's cgroup v2 directory. It is "" with cgroup v1, where each controller has its
	// own directory.
	unified                   string
	cpu, memory, pids, blkio  string
	interfaces, networkCounts string // file paths; "" if the container uses the host's network
}

// find returns the paths of a container's metrics, or nil if the container has exited. With every cgroup
// driver, the name of the container's cgroup contains the container ID. Checking for that ID also detects an
// unrelated process that has reused the PID of an exited container.
func (s *Sampler) find(containerID string, pid int) *place {
	proc := s.path("proc", strconv.Itoa(pid))
	text, err := readFile(filepath.Join(proc, "cgroup"))
	if err != nil || containerID == "" {
		return nil
	}
	p := &place{pid: pid}
	mounts := s.path("sys/fs/cgroup")
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		group, ok := cgroupOf(containerID, fields[2])
		if !ok {
			continue
		}
		if fields[1] == "" {
			p.unified = filepath.Join(mounts, group)
			continue
		}
		for controller := range strings.SplitSeq(fields[1], ",") {
			dir := filepath.Join(mounts, controller, group)
			switch controller {
			case "cpuacct":
				p.cpu = dir
			case "memory":
				p.memory = dir
			case "pids":
				p.pids = dir
			case "blkio":
				p.blkio = dir
			}
		}
	}
	switch {
	case p.cpu != "":
		p.unified = "" // This is a hybrid cgroup hierarchy, in which cgroup v2 has no controllers.
	case p.unified == "":
		return nil
	default:
		p.cpu, p.memory, p.pids, p.blkio = p.unified, p.unified, p.unified, p.unified
	}
	own, err := os.Readlink(filepath.Join(proc, "ns/net"))
	host, hostErr := os.Readlink(s.path("proc/self/ns/net"))
	if err == nil && hostErr == nil && own != host {
		p.interfaces, p.networkCounts = filepath.Join(proc, "net/dev"), filepath.Join(proc, "net/snmp")
	}
	return p
}

// cgroupOf derives a container's cgroup from the cgroup path of its first process. The two can differ,
// because an init system in the container, or the engine, may move that process to a child cgroup.
func cgroupOf(containerID, path string) (group string, ok bool) {
	before, after, ok := strings.Cut(path, containerID)
	rest, _, _ := strings.Cut(after, "/")
	return before + containerID + rest, ok
}

// cpuSeconds returns a container's total CPU time. ok is false if the container has exited.
func (p *place) cpuSeconds() (seconds float64, ok bool) {
	if p.unified != "" {
		used, ok := field(filepath.Join(p.cpu, "cpu.stat"), "usage_usec")
		return float64(used) / 1e6, ok
	}
	used, err := readFile(filepath.Join(p.cpu, "cpuacct.usage"))
	return float64(parse(used)) / 1e9, err == nil
}

// workingSet returns a container's memory usage without the inactive page cache, as "docker stats" shows it.
func (p *place) workingSet() uint64 {
	stat := filepath.Join(p.memory, "memory.stat")
	if p.unified != "" {
		return withoutCache(number(p.memory, "memory.current"), stat, "inactive_file")
	}
	return withoutCache(number(p.memory, "memory.usage_in_bytes"), stat, "total_inactive_file")
}

// read returns a container's metrics. ok is false if the container has exited.
func (p *place) read(hostMemory uint64) (t api.TaskSample, ok bool) {
	if t.CPUSeconds, ok = p.cpuSeconds(); !ok {
		return t, false
	}
	t.Memory = p.workingSet()
	if p.unified != "" {
		t.MemoryLimit = number(p.memory, "memory.max")
		t.BlockRead, t.BlockWritten = blockBytes(filepath.Join(p.blkio, "io.stat"))
	} else {
		t.MemoryLimit = number(p.memory, "memory.limit_in_bytes")
		// The file without the _recursive suffix excludes child cgroups, but old kernels have only that file.
		const file = "blkio.throttle.io_service_bytes"
		t.BlockRead, t.BlockWritten = blockBytes(filepath.Join(p.blkio, file+"_recursive"))
		if t.BlockRead+t.BlockWritten == 0 {
			t.BlockRead, t.BlockWritten = blockBytes(filepath.Join(p.blkio, file))
		}
	}
	t.Processes = number(p.pids, "pids.current")
	// Without a limit, the file contains "max" in cgroup v2 or a very large number in cgroup v1.
	if t.MemoryLimit == 0 || t.MemoryLimit > hostMemory {
		t.MemoryLimit = hostMemory
	}
	if p.interfaces != "" {
		t.Received, t.Sent = interfaceBytes(p.interfaces, func(name string) bool { return name != "lo" })
		t.Opened, t.Connections = tcpCounts(p.networkCounts)
	}
	return t, true
}

// withoutCache subtracts the inactive page cache, which the kernel reclaims first, from the memory usage.
func withoutCache(used uint64, stat, inactive string) uint64 {
	if cache, ok := field(stat, inactive); ok && cache < used {
		return used - cache
	}
	return used
}

// blockBytes sums the bytes read and written on all block devices. cgroup v2 has one line per device ("8:0
// rbytes=1 wbytes=2 ..."), and cgroup v1 has one line per device and direction ("8:0 Read 1").
func blockBytes(file string) (read, written uint64) {
	text, _ := readFile(file)
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 3 && fields[1] == "Read" {
			read += parse(fields[2])
		} else if len(fields) == 3 && fields[1] == "Write" {
			written += parse(fields[2])
		}
		for _, f := range fields {
			if n, ok := strings.CutPrefix(f, "rbytes="); ok {
				read += parse(n)
			} else if n, ok := strings.CutPrefix(f, "wbytes="); ok {
				written += parse(n)
			}
		}
	}
	return read, written
}

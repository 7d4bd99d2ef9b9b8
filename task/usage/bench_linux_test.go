package usage

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// BenchmarkSample measures sampling 100 tasks. Each task is a process with its own cgroups and network
// namespace, as an engine would create it. The benchmark needs root.
func BenchmarkSample(b *testing.B) {
	s := benchTasks(b)
	b.ReportAllocs()
	for b.Loop() {
		s.last.At = time.Time{} // otherwise the cached sample would be reused
		if u := s.Sample(b.Context()); len(u.Tasks) != tasks || u.Tasks[0].Processes != 1 {
			b.Fatalf("%d tasks were measured: %+v", len(u.Tasks), u.Tasks)
		}
	}
}

// BenchmarkRecord measures recording the usage history of 100 tasks. Each task belongs to a different
// service, and the history is full.
func BenchmarkRecord(b *testing.B) {
	s := benchTasks(b)
	h := s.cfg.History
	h.start = h.start.Add(-2 * time.Hour)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	loads, _ := s.loads()
	for i := range maxMeasurements + 1 {
		h.add(time.Hour/2+time.Duration(i)*api.HistoryStep, loads, nil, nil)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportAllocs()
	start := cpuTimeUsed(b)
	for b.Loop() {
		if s.record(b.Context()); len(h.measured[len(h.measured)-1].tasks) != tasks {
			b.Fatalf("measured %+v", h.measured[len(h.measured)-1])
		}
	}
	b.ReportMetric(float64(cpuTimeUsed(b)-start)/float64(b.N), "cpu-ns/op") // on a busy machine, ns/op includes waiting time
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/tasks, "B/service")
}

func cpuTimeUsed(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

const tasks = 100

// benchTasks starts the benchmark's tasks and returns a Sampler that knows about them.
func benchTasks(b *testing.B) *Sampler {
	state := &api.NodeState{Tasks: map[string]*api.Assignment{}}
	s := New(Config{State: func() *api.NodeState { return state }, Flows: netkit.IPv4.Flows})
	for i := range tasks {
		id := fmt.Sprintf("shoalbench%d-%03d", os.Getpid(), i)
		p := exec.Command("sleep", "300")
		p.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if err := p.Start(); err != nil {
			b.Fatal(err)
		}
		err := confine(b, id, p.Process.Pid)
		b.Cleanup(func() { // kill the process before its cgroups are removed
			_ = p.Process.Kill()
			_ = p.Wait()
		})
		if err != nil {
			b.Fatal(err)
		}
		state.Tasks[id] = &api.Assignment{Task: &api.Task{ServiceID: id}}
		s.Report([]api.TaskReport{report(id, swarm.TaskStateRunning, id, p.Process.Pid)})
	}
	return s
}

// confine moves a process into its own cgroups.
func confine(b *testing.B, id string, pid int) error {
	const mounts = "/sys/fs/cgroup"
	dirs := []string{filepath.Join(mounts, id)} // cgroup v2
	if _, err := os.Stat(filepath.Join(mounts, "cpuacct")); err == nil {
		dirs = nil
		for _, controller := range []string{"cpuacct", "memory", "pids", "blkio"} {
			dirs = append(dirs, filepath.Join(mounts, controller, id))
		}
	}
	var errs []error
	for _, dir := range dirs {
		errs = append(errs, os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0o600))
		b.Cleanup(func() {
			for range 100 { // retry until the kernel has released the process
				if os.Remove(dir) == nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	return errors.Join(errs...)
}

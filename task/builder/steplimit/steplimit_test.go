package steplimit

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (h Host) create(t *testing.T, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := os.MkdirAll(filepath.Dir(h.path(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(h.path(name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func (h Host) expect(t *testing.T, files map[string]string) {
	t.Helper()
	for name, want := range files {
		if got, err := os.ReadFile(h.path(name)); string(got) != want {
			t.Errorf("%s has %q, want %q; %v", name, got, want, err)
		}
	}
}

func TestWatcher(t *testing.T) {
	const mounts, scope = "sys/fs/cgroup/", "system.slice/system.slice:docker:step"
	for name, c := range map[string]struct {
		membership, memoryDir, limitFile, stat string
		weightFile, low, after                 string
	}{
		"v2, systemd": {
			"0::/" + scope, scope, "memory.max", "anon 1000\nfile 5000\nshmem 24",
			scope + "/cpu.weight", "10", "10",
		},
		"v2, cgroupfs": {
			"0::/docker/buildkit/step", "docker/buildkit/step", "memory.max", "anon 1024",
			"docker/buildkit/cpu.weight", "10", "100",
		},
		"v1, cgroupfs": {
			"5:memory:/docker/buildkit/step\n3:cpu,cpuacct:/docker/buildkit/step\n0::/", "memory/docker/buildkit/step",
			"memory.limit_in_bytes", "total_rss 1024", "cpu/docker/buildkit/cpu.shares", "102", "1024",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, dir := Host(t.TempDir()), mounts+c.memoryDir+"/"
			h.create(t, map[string]string{
				"engine/buildkit/executor/earlier/config.json": "",
				"proc/meminfo":         "MemTotal: 2000000 kB\nMemAvailable: 1100000 kB",
				"proc/7/cgroup":        "0::/docker/buildkit/earlier",
				"proc/7/oom_score_adj": "0",

				mounts + "docker/buildkit/earlier/cgroup.procs": "7",
			})
			w, err := NewWatcher(h, h.path("engine"), api.BuildMemory{})
			if err != nil {
				t.Fatal(err)
			}
			h.create(t, map[string]string{"engine/buildkit/executor/step/config.json": ""})
			w.limitSteps() // The step has no process yet.
			h.create(t, map[string]string{
				"proc/8/cgroup":        c.membership,
				"proc/8/oom_score_adj": "0",
				dir + "cgroup.procs":   "8\n",
				dir + "memory.stat":    c.stat,
				dir + c.limitFile:      "max",
				mounts + c.weightFile:  "default",
			})
			w.limitSteps()
			h.expect(t, map[string]string{
				dir + c.limitFile:      "1024001024",
				mounts + c.weightFile:  c.low,
				"proc/8/oom_score_adj": "1000",
				"proc/7/oom_score_adj": "0",
			})
			h.create(t, map[string]string{"proc/meminfo": "MemTotal: 2000000 kB\nMemAvailable: 0 kB"})
			w.limitSteps()
			w.restoreWeights()
			h.expect(t, map[string]string{dir + c.limitFile: "67108864", mounts + c.weightFile: c.after})
		})
	}
}

// runc moves a process into one controller of cgroup v1 after the other. Until then, the process is in the engine's cgroups.
func TestEnginesCgroupIsNeverTakenForAStep(t *testing.T) {
	if group, ok := parseCgroup("5:memory:/system.slice/docker.service\n3:cpu:/docker/buildkit/step", "step", "/"); ok {
		t.Errorf("got %+v", group)
	}
}

package engine

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/usage"
	"github.com/shoal-cluster/shoal/task/volume"
)

// hostWithKernelIn puts the kernel files of a host into the directories proc and sys of root.
func hostWithKernelIn(h *testHost, root string) *testHost {
	h.cfg.Kernel = &Kernel{proc: filepath.Join(root, "proc"), cgroups: filepath.Join(root, "sys/fs/cgroup")}
	h.must(writeFiles(h.cfg.Kernel.proc, hostFiles()))
	return h
}

func TestSamplerMeasuresTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		h := hostWithKernelIn(newPipeHost(t), root)
		id := h.run("", container.HostConfig{Resources: container.Resources{NanoCPUs: 2e9}})
		sampler := usage.New(usage.Config{Root: root, State: func() *api.NodeState { return nil }})
		report := api.TaskReport{TaskID: "t1"}
		report.Status.State = swarm.TaskStateRunning
		report.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: id, PID: h.state(id).Pid}
		sampler.Report([]api.TaskReport{report})

		for _, step := range []struct{ load, wantSeconds float64 }{{0.5, 5}, {3, 25}, {0, 25}} {
			h.SetLoad(id, step.load)
			time.Sleep(10*time.Second + time.Millisecond)
			sample := sampler.Sample(t.Context())
			if len(sample.Tasks) != 1 || sample.Tasks[0].CPUSeconds != step.wantSeconds || sample.CPUs != HostCPUs {
				t.Fatalf("with a load of %v, the sample is %+v, want %v CPU seconds", step.load, sample, step.wantSeconds)
			}
		}
		h.Exit(id, 0)
		time.Sleep(time.Second)
		if tasks := sampler.Sample(t.Context()).Tasks; len(tasks) > 0 {
			t.Errorf("the exited container has metrics: %+v", tasks)
		}
	})
}

func TestFrozenDatabaseDoesNotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hostWithKernelIn(newPipeHost(t), t.TempDir())
		id := h.run("kind=db", withVolume("data"))
		for _, state := range []string{"FROZEN", "THAWED"} {
			h.must(writeFiles(filepath.Join(h.cfg.Kernel.cgroups, "freezer/docker", id), map[string]string{"freezer.state": state}))
			time.Sleep(5 * time.Second)
			if wrote := len(h.observed(Wrote)) > 0; wrote != (state == "THAWED") {
				t.Errorf("in the state %s, the database wrote: %v", state, wrote)
			}
		}
	})
}

// inNamespaces runs the current test again in new PID and mount namespaces, and calls test there with a directory for mounts.
func inNamespaces(t *testing.T, test func(t *testing.T, dir string)) {
	const dirVariable = "ENGINE_TEST_MOUNT_DIR"
	if dir := os.Getenv(dirVariable); dir != "" {
		test(t, dir)
		return
	}
	testenv.Need(t, testenv.Root)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), dirVariable+"="+t.TempDir())
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	output, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

func TestFullDisk(t *testing.T) { inNamespaces(t, fillDisk) }

func fillDisk(t *testing.T, dir string) {
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", dir)
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		h.run("kind=db", withVolume("data"))
		filler := filepath.Join(dir, "filler")
		h.wantError(os.WriteFile(filler, make([]byte, 128<<10), 0o600), syscall.ENOSPC, "")
		_, err := h.tryCreate("", "", container.HostConfig{})
		h.wantError(err, errdefs.ErrInternal, "no space left on device")
		time.Sleep(5 * time.Second)
		if wrote := h.observed(Wrote); len(wrote) > 0 {
			t.Errorf("on a full disk, the database confirmed %v", wrote)
		}
		h.must(os.Remove(filler))
		time.Sleep(5 * time.Second)
		if stored, err := ReadRecords(h.VolumePath("data")); err != nil || len(stored) == 0 || len(stored) != len(h.observed(Wrote)) {
			t.Errorf("the volume has %v (%v), and %d records were confirmed", stored, err, len(h.observed(Wrote)))
		}
	})
}

func TestVolumeAgentFreezesAContainer(t *testing.T) { inNamespaces(t, replicateWithPause) }

func replicateWithPause(t *testing.T, dir string) {
	kernel, err := MountFakeKernel(dir)
	if err != nil {
		t.Fatal(err)
	}
	newAgent := func(x *docker.Engine) *volume.Agent {
		return volume.New(volume.Config{
			Engine: x.AllVolumes,
			State:  func() *api.NodeState { return &api.NodeState{} },
			Caller: func(*http.Request) (string, error) { return "home", nil },
			Permit: func(context.Context, api.CopyPermission) error { return nil },
			Log:    zap.NewNop(),
		})
	}
	home, homeExecutor := newSocketHost(t, kernel)
	other, otherExecutor := newSocketHost(t, kernel)
	receiver := httptest.NewUnstartedServer(http.HandlerFunc(newAgent(otherExecutor).Receive))
	receiver.EnableHTTP2 = true
	receiver.StartTLS()
	defer receiver.Close()
	sender := newAgent(homeExecutor)
	sender.Exchange = func(_ context.Context, _, _ string, body io.Reader) (io.ReadCloser, error) {
		response, err := receiver.Client().Post(receiver.URL, "", body)
		if err != nil {
			return nil, err
		}
		return response.Body, nil
	}

	home.run("kind=db", withVolume("data"))
	home.eventually("the database writes", func() bool { return len(home.observed(Wrote)) > 0 })
	job := api.VolumeJob{Kind: api.JobSend, Pause: true, Volumes: []api.JobVolume{{Name: "data"}}}
	result, err := sender.Run(t.Context(), job, new(atomic.Uint64))
	home.must(err)
	replica, err := ReadRecords(filepath.Join(other.VolumePath("shoal-copy.data"), "data"))
	if err != nil || len(replica) == 0 || replica[0] != home.observed(Wrote)[0].Record || result.Paused == 0 {
		t.Errorf("after a pause of %s, the replica has %v (%v)", result.Paused, replica, err)
	}
	written := len(home.observed(Wrote))
	home.eventually("the database writes again", func() bool { return len(home.observed(Wrote)) > written })
}

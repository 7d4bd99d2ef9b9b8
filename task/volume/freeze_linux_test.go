package volume

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task"
)

// contained runs a test with a process in its own cgroup, which can be frozen.
func contained(t *testing.T, test func(*testing.T, task.VolumeUser, freezer)) {
	testenv.Need(t, testenv.Root)
	root := filepath.Join(cgroupRoot, "freezer")
	if !exists(root) {
		root = cgroupRoot
	}
	c := task.VolumeUser{ID: "shoal-test-" + api.NewID(), Name: "db", Writes: true}
	dir := filepath.Join(root, c.ID)
	testenv.Need(t, testenv.Available("the right to create cgroups", os.Mkdir(dir, 0o755)))
	process := exec.Command("sleep", "600")
	must(t, process.Start())
	c.PID = process.Process.Pid
	must(t, os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(c.PID)), 0))
	f, err := freezerOf(c)
	t.Cleanup(func() {
		must(t, f.set(f.off), process.Process.Kill())
		_ = process.Wait()
		must(t, os.Remove(dir))
	})
	must(t, err)
	test(t, c, f)
}

// TestOnePauseForAllVolumes checks that containers are paused once for all volumes, from when the last volume
// is ready until the last volume is done.
func TestOnePauseForAllVolumes(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, f freezer) {
		a, e := newAgent(t)
		e.users["a"], e.users["b"] = []task.VolumeUser{c}, []task.VolumeUser{c}
		pause := a.pauser([]api.JobVolume{{Name: "a"}, {Name: "b"}}, pauseLimit{longest: maxPause}, new(moment))
		var resume [2]func() error
		var both sync.WaitGroup
		for i := range resume {
			both.Go(func() {
				var err error
				if resume[i], err = pause(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
		e.users["b"] = append(e.users["b"], task.VolumeUser{Name: "late", Writes: true})
		first := make(chan error, 1)
		go func() { first <- resume[0]() }()
		select {
		case err := <-first:
			t.Fatalf("the pause has ended while a volume is still read: %v", err)
		case <-time.After(20 * time.Millisecond):
		}
		if !f.isFrozen() {
			t.Error("the container goes on while a volume is still read")
		}
		for _, err := range []error{resume[1](), <-first} {
			if err == nil || !strings.Contains(err.Error(), "late started") || f.isFrozen() {
				t.Errorf("after the pause: %v, frozen: %v", err, f.isFrozen())
			}
		}
	})
}

// TestKilledInPause checks that paused containers are resumed if the daemon is killed.
func TestKilledInPause(t *testing.T) {
	const variable = "SHOAL_TEST_FREEZE"
	if id, pid, ok := strings.Cut(os.Getenv(variable), " "); ok {
		n, _ := strconv.Atoi(pid)
		_, _, err := freeze(t.Context(), []task.VolumeUser{{ID: id, PID: n}}, pauseLimit{})
		must(t, err, syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	contained(t, func(t *testing.T, c task.VolumeUser, f freezer) {
		daemon := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		daemon.Env = append(os.Environ(), variable+"="+c.ID+" "+strconv.Itoa(c.PID))
		if err := daemon.Run(); err == nil || !strings.Contains(err.Error(), "killed") {
			t.Fatalf("it was not killed in its pause: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if notify.Until(ctx, time.Millisecond, func() bool { return !f.isFrozen() }); f.isFrozen() {
			t.Error("the container is still frozen")
		}
	})
}

// TestPauseDuringExec pauses a process with several threads that keeps starting a program, as runc does for each health check.
func TestPauseDuringExec(t *testing.T) {
	const variable = "SHOAL_TEST_EXEC"
	if parent := os.Getenv(variable); parent != "" {
		if parent == strconv.Itoa(os.Getppid()) { // Otherwise, the test was killed.
			must(t, syscall.Exec(os.Args[0], os.Args, os.Environ()))
		}
		return
	}
	contained(t, func(t *testing.T, c task.VolumeUser, f freezer) {
		process := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		process.Env = append(os.Environ(), variable+"="+strconv.Itoa(os.Getpid()))
		must(t, process.Start())
		defer func() {
			must(t, process.Process.Kill())
			if err := process.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
				t.Errorf("the process has exited too early: %v", err)
			}
		}()
		must(t, os.WriteFile(filepath.Join(filepath.Dir(f.file), "cgroup.procs"), []byte(strconv.Itoa(process.Process.Pid)), 0))
		// A few of these pauses begin during the system call.
		for i := range 300 {
			ctx, cancel := context.WithTimeout(t.Context(), freezeTimeout)
			err := f.await(ctx)
			cancel()
			must(t, f.set(f.off))
			if err != nil {
				t.Fatalf("pause %d: %v", i, err)
			}
			time.Sleep(2 * time.Millisecond)
		}
	})
}

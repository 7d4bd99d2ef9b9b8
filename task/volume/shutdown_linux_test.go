package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/lease"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// stoppingHome is a home node with the volumes "a" and "b", their replicas, and at most one writer.
type stoppingHome struct {
	*pair
	continuousJob func() (api.JobResult, error)
	stopDaemon    func()
	isShutdown    atomic.Bool

	mu      sync.Mutex
	writes  bool // The writer runs.
	signals []string
}

func newStoppingHome(t *testing.T) *stoppingHome {
	h := &stoppingHome{}
	h.pair, h.continuousJob = newContinuousPair(t, treetest.Ext4(t))
	h.home.Gate = &StartGate{}
	h.home.Gate.policies.Store("db", stopPolicy{signal: "SIGINT", grace: time.Minute})
	h.home.Host = Host{
		FindWriters:    h.findWriters,
		Processes:      h,
		Exits:          notify.NewChan(),
		IsShuttingDown: func(context.Context) bool { return h.isShutdown.Load() },
		ExtendStop:     func(time.Duration) {},
	}
	ctx, stop := context.WithCancel(t.Context())
	longer, release := h.home.UntilReplicated(ctx)
	h.stopDaemon = sync.OnceFunc(func() {
		stop()
		<-longer.Done()
		release()
	})
	t.Cleanup(h.stopDaemon)
	return h
}

func (h *stoppingHome) findWriters([]string) ([]task.VolumeUser, error) {
	if !h.Sees(lease.Lease{}) {
		return nil, nil
	}
	return []task.VolumeUser{{ID: "db", Name: "db", Writes: true}}, nil
}

func (h *stoppingHome) setWriter(runs bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes = runs
}

func (h *stoppingHome) Sees(lease.Lease) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.writes
}

// Signal makes the writer finish its work, and exit.
func (h *stoppingHome) Signal(l lease.Lease) {
	h.from.put("a", "written after the stop signal")
	h.mu.Lock()
	defer h.mu.Unlock()
	h.signals = append(h.signals, l.Signal)
	h.writes = false
}

func (h *stoppingHome) Kill(string) bool { return false }

func (h *stoppingHome) stopEngine() {
	h.from.isStopping.Store(true)
	h.from.mu.Lock()
	h.from.failAt = 1
	h.from.mu.Unlock()
	h.home.Host.Exits.Notify()
}

func (h *stoppingHome) startEngine() {
	h.from.mu.Lock()
	h.from.failAt = 0
	h.from.mu.Unlock()
	h.from.isStopping.Store(false)
}

func (h *stoppingHome) periodicJob() (api.JobResult, error) {
	return run(h.t, h.home, api.VolumeJob{Kind: api.JobSend, Guarded: true, Pause: true}, "a", "b")
}

func (h *stoppingHome) awaitLastRound() {
	_, err := run(h.t, h.home, api.VolumeJob{Kind: api.JobAwaitLastRound}, "a", "b")
	must(h.t, err)
}

// wantReplicas checks that the replicas have all writes, and what their node tells the leader.
func (h *stoppingHome) wantReplicas(since time.Time, isFinal bool) {
	h.t.Helper()
	for _, volume := range []string{"a", "b"} {
		treetest.Same(h.t, filepath.Join(h.to.data(copyPrefix+volume), dataDir), treetest.Describe(h.t, h.from.data(volume)))
		if facts, err := h.replica.inspectReplica(h.t.Context(), volume); err != nil || facts.At.Before(since) || facts.Final != isFinal {
			h.t.Errorf("the leader would learn %+v, %v; want Final %t", facts, err, isFinal)
		}
	}
}

func TestShutdownSendsTheLastWrites(t *testing.T) {
	for _, name := range []string{"continuous", "continuous and idle", "periodic"} {
		t.Run(name, func(t *testing.T) {
			h := newStoppingHome(t)
			job := h.continuousJob
			if name == "periodic" {
				job = h.periodicJob
			}
			_, err := job()
			must(t, err)
			if name != "continuous and idle" {
				h.from.put("a", "the last rows")
			}
			start := time.Now()
			h.stopEngine()
			h.stopDaemon()
			h.wantReplicas(start, true)
			if !exists(filepath.Join(h.from.dir, "b", finalFile)) {
				t.Error("a writer could start without the leader")
			}
			_, err = run(t, h.replica, api.VolumeJob{Kind: api.JobActivate, Until: occasion}, "a", "b")
			must(t, err)
		})
	}
}

func TestStoppedEngineSendsTheLastWritesAfterTheWriter(t *testing.T) {
	h := newStoppingHome(t)
	_, err := h.continuousJob()
	must(t, err)
	h.setWriter(true)
	var scans atomic.Int32
	h.home.Host.FindWriters = func(dirs []string) ([]task.VolumeUser, error) {
		if scans.Add(1) == 1 {
			defer h.Signal(lease.Lease{}) // The writer is slow: the node sees it before it has finished.
		}
		return h.findWriters(dirs)
	}
	start := time.Now()
	h.stopEngine()
	h.awaitLastRound()
	h.wantReplicas(start, true)

	h.startEngine()
	_, err = h.continuousJob()
	must(t, err)
	h.wantReplicas(start, false)
}

func TestStandByNeedsNoEarlierTransfer(t *testing.T) {
	h := newStoppingHome(t)
	ctx, cancel := context.WithCancel(t.Context())
	var job sync.WaitGroup
	job.Go(func() {
		standBy := api.VolumeJob{Kind: api.JobStandBy, Guarded: true, Volumes: []api.JobVolume{{Name: "a"}, {Name: "b"}}}
		if _, err := h.home.Run(ctx, standBy, new(atomic.Uint64)); !errors.Is(err, context.Canceled) {
			t.Errorf("the job has ended with %v", err)
		}
	})
	notify.Until(ctx, time.Millisecond, func() bool { return !h.home.streams.isEmpty() })
	cancel() // The leader may change just before the stop.
	job.Wait()
	start := time.Now()
	h.stopEngine()
	h.stopDaemon()
	h.wantReplicas(start, true)
}

func TestLastRoundIsRepeated(t *testing.T) {
	h := newStoppingHome(t)
	_, err := h.periodicJob()
	must(t, err)
	var permits atomic.Int32
	h.replica.Permit = func(context.Context, api.CopyPermission) error {
		if permits.Add(1) <= 5 {
			return errors.New("no leader")
		}
		return nil
	}
	h.from.put("b", "the last rows")
	start := time.Now()
	h.stopEngine()
	h.stopDaemon()
	h.wantReplicas(start, true)
}

func TestOnlyAShutdownStopsWriters(t *testing.T) {
	for _, isShutdown := range []bool{false, true} {
		t.Run(strconv.FormatBool(isShutdown), func(t *testing.T) {
			h := newStoppingHome(t)
			_, err := h.periodicJob()
			must(t, err)
			h.setWriter(true)
			h.isShutdown.Store(isShutdown)
			start := time.Now()
			h.stopDaemon()
			_, err = h.home.Gate.enter(t.Context(), h.from)
			if !isShutdown {
				if len(h.signals) > 0 || err != nil || h.replicaFacts().Final {
					t.Errorf("signals %q, start %v, replica %+v", h.signals, err, h.replicaFacts())
				}
				return
			}
			if !slices.Equal(h.signals, []string{"SIGINT"}) || !errdefs.IsUnavailable(err) {
				t.Errorf("signals %q, start %v", h.signals, err)
			}
			h.wantReplicas(start, true)
		})
	}
}

func TestDaemonStopIsNotFinal(t *testing.T) {
	h := newStoppingHome(t)
	_, err := h.continuousJob()
	must(t, err)
	h.from.put("a", "the last rows")
	start := time.Now()
	h.stopDaemon()
	h.wantReplicas(start, false)
}

func TestNoFinalReplicaIfAWriterCanStartUnnoticed(t *testing.T) {
	for name, prepare := range map[string]func(*stoppingHome){
		"a container is starting": func(h *stoppingHome) {
			leave, err := h.home.Gate.enter(h.t.Context(), h.from)
			must(h.t, err)
			h.t.Cleanup(leave)
		},
		"a writer is not a task": func(h *stoppingHome) {
			h.from.users["b"] = []task.VolumeUser{{Name: "standalone", Writes: true}}
		},
		"a task stays on its node": func(h *stoppingHome) {
			revision := &api.Revision{}
			revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "a"}}}
			state := &api.NodeState{Tasks: map[string]*api.Assignment{"db": {Task: &api.Task{}, Revision: revision, Stay: true}}}
			h.home.State = func() *api.NodeState { return state }
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newStoppingHome(t)
			prepare(h)
			_, err := run(t, h.home, api.VolumeJob{Kind: api.JobSend, Guarded: true}, "a", "b")
			must(t, err)
			h.from.put("a", "the last rows")
			start := time.Now()
			h.stopEngine()
			h.stopDaemon()
			h.wantReplicas(start, false)
		})
	}
}

func TestShutdownKeepsTheLastTransferOfAMove(t *testing.T) {
	h := newStoppingHome(t)
	_, err := h.continuousJob()
	must(t, err)
	_, err = run(t, h.home, api.VolumeJob{Kind: api.JobSend, Final: true, Version: "moved"}, "a", "b")
	must(t, err)
	h.stopEngine()
	h.stopDaemon()
	_, err = run(t, h.replica, api.VolumeJob{Kind: api.JobActivate, Until: occasion, Version: "moved"}, "a", "b")
	must(t, err)
}

func TestShutdownSkipsAGroupThatHasGrown(t *testing.T) {
	h := newStoppingHome(t)
	_, err := run(t, h.home, api.VolumeJob{Kind: api.JobSend, Pause: true, Continuous: time.Millisecond}, "a")
	must(t, err)
	_, err = h.continuousJob()
	must(t, err)
	var requests atomic.Int32
	exchange := h.home.Exchange
	h.home.Exchange = func(ctx context.Context, node, addr string, body io.Reader) (io.ReadCloser, error) {
		requests.Add(1)
		return exchange(ctx, node, addr, body)
	}
	h.stopEngine()
	h.stopDaemon()
	if got := requests.Load(); got != 2 {
		t.Errorf("the last rounds made %d requests, want one for each volume", got)
	}
}

// startCounter counts the containers that reach the engine.
type startCounter struct {
	task.Executor
	starts int
}

func (e *startCounter) Start(context.Context, string) error {
	e.starts++
	return nil
}

func TestStartGate(t *testing.T) {
	_, engine := newAgent(t)
	engine.put("a", "rows")
	inner := &startCounter{}
	e := &Executor{Executor: inner, Gate: &StartGate{}, engine: engine, containers: map[string][]api.TaskVolume{"db": nil}}
	engine.mounts["db"] = []string{"a"} // The volume has got its home node after the task was created.
	wantRefusal := func(when string) {
		t.Helper()
		if err := e.Start(t.Context(), "db"); !errdefs.IsUnavailable(err) || inner.starts > 0 {
			t.Fatalf("%s: %d starts, %v", when, inner.starts, err)
		}
	}
	engine.isStopping.Store(true)
	wantRefusal("in an engine that is stopping")
	engine.isStopping.Store(false)

	must(t, os.WriteFile(filepath.Join(engine.dir, "a", finalFile), nil, 0o600))
	wantRefusal("on a locked manager with a final replica")
	e.Gate.Resume = func(context.Context, string) error { return errors.New("no leader") }
	wantRefusal("offline with a final replica")

	resumes := 0
	e.Gate.Resume = func(context.Context, string) error {
		resumes++
		return nil
	}
	must(t, e.Start(t.Context(), "db"), e.Start(t.Context(), "db"))
	if inner.starts != 2 || resumes != 1 {
		t.Errorf("%d starts have told the leader %d times", inner.starts, resumes)
	}
}

func TestLateRequestDoesNotInterruptTheNextTransfer(t *testing.T) {
	var l locks
	sequence := transferSequence{sender: "home"}
	canceled, next := sequence.next(), sequence.next()
	transfer, unlock, err := l.takeForTransfer(t.Context(), "a", next)
	must(t, err)
	if _, _, err := l.takeForTransfer(t.Context(), "a", canceled); !errors.Is(err, errOutdatedTransfer) || transfer.Err() != nil {
		t.Errorf("the late request has ended with %v, and the next transfer with %v", err, transfer.Err())
	}
	context.AfterFunc(transfer, unlock)
	_, unlock, err = l.takeForTransfer(t.Context(), "a", transferOrder{Sender: "restarted home", Number: 1})
	must(t, err)
	unlock()
}

func TestFindWriters(t *testing.T) {
	contained(t, func(t *testing.T, _ task.VolumeUser, f freezer) {
		dir := treetest.Tmpfs(t, "1m")
		written, read, unused := filepath.Join(dir, "with space"), filepath.Join(dir, "read"), filepath.Join(dir, "with")
		must(t, os.MkdirAll(filepath.Join(written, "subpath"), 0o755), os.Mkdir(read, 0o755), os.Mkdir(unused, 0o755))
		const script = `mount --bind "$1/subpath" "$3" && mount --bind -o ro "$2" "$4" && echo && read -r _`
		app := exec.Command("sh", "-c", script, "sh", written, read, t.TempDir(), t.TempDir())
		app.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		input, inErr := app.StdinPipe()
		output, outErr := app.StdoutPipe()
		must(t, inErr, outErr, app.Start())
		defer func() {
			_ = input.Close()
			_ = app.Wait() // The script ends when its input is closed.
		}()
		_, err := output.Read(make([]byte, 1))
		must(t, err)
		id := fmt.Sprintf("%064x", app.Process.Pid)
		group := filepath.Join(filepath.Dir(f.file), id)
		must(t, os.Mkdir(group, 0o755), os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(app.Process.Pid)), 0o644))
		t.Cleanup(func() { must(t, os.Remove(group)) })

		found, err := FindWriters([]string{written})
		if want := (task.VolumeUser{ID: id, Name: id[:12], PID: app.Process.Pid, Writes: true}); err != nil || !slices.Equal(found, []task.VolumeUser{want}) {
			t.Errorf("found %+v, %v; want %+v", found, err, want)
		}
		if found, err := FindWriters([]string{read, unused}); err != nil || len(found) > 0 {
			t.Errorf("found %+v, %v for directories without a writer", found, err)
		}
	})
}

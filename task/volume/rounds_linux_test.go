package volume

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal/cluster/api"
	"shoal/internal/test/testenv"
	"shoal/task"
	"shoal/task/volume/tree"
	"shoal/task/volume/tree/treetest"
	"shoal/task/volume/writes"
)

func stopDaemon(t *testing.T, a *Agent) {
	ctx, stop := context.WithCancel(t.Context())
	longer, release := a.UntilReplicated(ctx)
	stop()
	<-longer.Done()
	release()
}

func TestShutdownSendsTheLastWrites(t *testing.T) {
	for _, name := range []string{"written", "idle"} {
		t.Run(name, func(t *testing.T) {
			p, job := newContinuousPair(t, treetest.Ext4(t))
			_, err := job()
			must(t, err)
			if name == "written" {
				p.from.put("a", "the last rows")
			}
			p.from.failAt = 1 // The engine stops before the daemon.
			start := time.Now()
			stopDaemon(t, p.home)
			stopDaemon(t, p.replica)
			for _, volume := range []string{"a", "b"} {
				treetest.Same(t, filepath.Join(p.to.data(copyPrefix+volume), dataDir), treetest.Describe(t, p.from.data(volume)))
				if facts, err := p.replica.inspectReplica(t.Context(), volume); err != nil || facts.At.Before(start) {
					t.Errorf("the leader would learn %+v, %v", facts, err)
				}
			}
			_, err = run(t, p.replica, api.VolumeJob{Kind: api.JobActivate, Until: occasion}, "a", "b")
			must(t, err)
		})
	}
}

func TestShutdownKeepsTheLastTransferOfAMove(t *testing.T) {
	p, job := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
	_, err := job()
	must(t, err)
	_, err = run(t, p.home, api.VolumeJob{Kind: api.JobSend, Final: true, Version: "moved"}, "a", "b")
	must(t, err)
	stopDaemon(t, p.home)
	_, err = run(t, p.replica, api.VolumeJob{Kind: api.JobActivate, Until: occasion, Version: "moved"}, "a", "b")
	must(t, err)
}

func TestShutdownSkipsAGroupThatHasGrown(t *testing.T) {
	p, job := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
	_, err := run(t, p.home, api.VolumeJob{Kind: api.JobSend, Pause: true, Continuous: time.Millisecond}, "a")
	must(t, err)
	_, err = job()
	must(t, err)
	if all := p.home.streams.stop(); len(all) != 1 || all[streamKey{volumes: "a/b"}] == nil {
		t.Errorf("these streams get a last round: %v", all)
	}
}

func TestNoPauseThatCannotSuffice(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, _ freezer) {
		p, _ := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
		transfer := newTransfer(api.VolumeJob{Pause: true, Volumes: []api.JobVolume{{Name: "b"}}}, new(atomic.Uint64))
		transfer.pause = pauseLimit{longest: time.Nanosecond, isStrict: true}
		transfer.pause.ended = func(time.Duration) { t.Error("the container was paused") }
		_, err := p.home.sendAll(t.Context(), transfer) // Without a writer, the limit does not matter.
		must(t, err)
		p.from.users["b"] = []task.VolumeUser{c}
		if _, err := p.home.sendAll(t.Context(), transfer); !errors.Is(err, errLongPause) {
			t.Errorf("the transfer has ended with %v", err)
		}
	})
}

// changingUsers is an engine that lists other users of volume "a" each time. The last list stays.
type changingUsers struct {
	*engine
	lists [][]task.VolumeUser
}

func (e *changingUsers) VolumeUsers(ctx context.Context, name string) ([]task.VolumeUser, error) {
	if name != "a" {
		return e.engine.VolumeUsers(ctx, name)
	}
	users := e.lists[0]
	if len(e.lists) > 1 {
		e.lists = e.lists[1:]
	}
	return users, nil
}

func TestRoundPausesWritersThatComeAndGo(t *testing.T) {
	contained(t, func(t *testing.T, web task.VolumeUser, _ freezer) {
		contained(t, func(t *testing.T, worker task.VolumeUser, _ freezer) {
			p, job := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
			p.home.streams.longestPause = maxPause
			p.from.users["b"] = []task.VolumeUser{worker}
			// A job exits just before the first pause, and web starts during that pause.
			p.home.Engine = &changingUsers{p.from, [][]task.VolumeUser{{{Name: "job", Writes: true}}, nil, {web}}}
			r, err := job()
			must(t, err)
			paused := p.home.streams.all[streamKey{volumes: "a/b"}].lastWriters
			if r.Replication.Rounds != 1 || !slices.Equal(paused, []task.VolumeUser{web, worker}) {
				t.Errorf("after %d rounds, the last pause had %v", r.Replication.Rounds, paused)
			}
		})
	})
}

func TestChangeDuringPauseDiscardsTheRound(t *testing.T) {
	dir := treetest.Ext4(t)
	testenv.Need(t, testenv.Variant("a kernel with fanotify", tree.CheckTracking(dir) == nil))
	p, job := newContinuousPair(t, dir)
	_, err := job()
	c := continuousJob{stream: p.home.streams.all[streamKey{volumes: "a/b"}]}
	must(t, err, c.confirmPause(nil))
	p.from.put("b", "from a container that was never listed")
	for range maxDisturbed {
		if err := c.confirmPause(nil); !errors.Is(err, errWritersChanged) {
			t.Fatalf("the pause has ended with %v", err)
		}
	}
	must(t, c.confirmPause(nil)) // A writer that never stops is a process of the host.
}

func TestWhyReplicationLags(t *testing.T) {
	xfs := treetest.XFS(t)
	testenv.Need(t, testenv.Variant("a kernel with fanotify", tree.CheckTracking(xfs) == nil))
	for want, got := range map[string]string{
		"checks all files":        WhyReplicationLags(treetest.Tmpfs(t, "1m")),
		"the changed files whole": WhyReplicationLags(xfs),
		"MariaDB":                 describeLag(nil, writes.ErrDirectIO),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q does not say %q", got, want)
		}
	}
	if got := describeLag(nil, nil); got != "" {
		t.Errorf("a node that tracks everything says %q", got)
	}
}

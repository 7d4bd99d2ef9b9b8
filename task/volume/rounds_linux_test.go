package volume

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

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
	lists    [][]task.VolumeUser
	lastHeld []string // the containers of the last pause
}

func (e *changingUsers) HoldExecs(ctx context.Context, ids []string) func() {
	e.lastHeld = ids
	return e.engine.HoldExecs(ctx, ids)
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
			users := &changingUsers{engine: p.from, lists: [][]task.VolumeUser{{{Name: "job", Writes: true}}, nil, {web}}}
			p.home.Engine = users
			r, err := job()
			must(t, err)
			paused := users.lastHeld
			if r.Replication.Rounds != 1 || !slices.Equal(paused, []string{web.ID, worker.ID}) {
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

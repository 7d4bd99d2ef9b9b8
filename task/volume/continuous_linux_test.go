package volume

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// newContinuousPair returns a pair with the volumes "a" and "b" in dir, and a function that runs a job of at least one round.
func newContinuousPair(t *testing.T, dir string) (*pair, func() (api.JobResult, error)) {
	p := newPair(t)
	p.from.dir = dir
	p.from.put("a", "rows")
	p.from.put("b", strings.Repeat("rows", 1<<16))
	p.identify(p.volume.Data)
	key := streamKey{volumes: "a/b"}
	t.Cleanup(func() { p.home.streams.expire(key) })
	return p, func() (api.JobResult, error) {
		for {
			start := time.Now()
			if s := p.home.streams.all[key]; s != nil {
				s.nextAt = start
				s.jobEndAt = start.Add(time.Hour)
			}
			r, err := run(t, p.home, api.VolumeJob{Kind: api.JobSend, Pause: true, Continuous: 10 * time.Millisecond}, "a", "b")
			if err != nil || p.home.streams.all[key].syncedAt.After(start) {
				return r, err
			}
		}
	}
}

func TestContinuousReplication(t *testing.T) {
	t.Run("tracked", func(t *testing.T) {
		treetest.NeedTracepoints(t)
		testContinuousReplication(t, treetest.Ext4(t), true)
	})
	t.Run("untracked", func(t *testing.T) { testContinuousReplication(t, treetest.Tmpfs(t, "8m"), false) })
}

func testContinuousReplication(t *testing.T, dir string, isTracked bool) {
	p, job := newContinuousPair(t, dir)
	var isRefused atomic.Bool
	p.replica.Permit = func(context.Context, api.CopyPermission) error {
		if isRefused.Load() {
			return errors.New("no leader")
		}
		return nil
	}
	var requests atomic.Int32
	exchange := p.home.Exchange
	p.home.Exchange = func(ctx context.Context, node, addr string, body io.Reader) (io.ReadCloser, error) {
		requests.Add(1)
		return exchange(ctx, node, addr, body)
	}
	expect := func(what string, rounds int) {
		t.Helper()
		r, err := job()
		must(t, err)
		isIdle := rounds == 0
		if got := r.Replication; got.Rounds != rounds || got.InSync != isIdle || (got.Lag == 0) != isIdle || r.Bytes["a"] != 4 {
			t.Fatalf("%s: %+v, %+v", what, r, got)
		}
		for _, name := range []string{"a", "b"} {
			v := p.home.streams.all[streamKey{volumes: "a/b"}].volumes[name]
			if (v.watcher != nil) != isTracked || (v.unlisted == nil) != isTracked {
				t.Fatalf("%s: tracking of volume %s should be %t: %v", what, name, isTracked, v.untracked)
			}
			treetest.Same(t, filepath.Join(p.to.data(copyPrefix+name), dataDir), treetest.Describe(t, p.from.data(name)))
		}
	}
	expect("first job", 1)

	requests.Store(0)
	p.from.users["a"] = []task.VolumeUser{{Name: "cannot be paused", Writes: true}}
	expect("idle", 0)
	if requests.Load() > 0 {
		t.Error("an idle volume has contacted its replica")
	}
	must(t, p.send())
	expect("check after a single transfer", 0)
	clear(p.from.users)

	p.from.put("a", "more")
	expect("write", 1)
	p.identify(p.volume.Data.Next(occasion))
	expect("new identity", 1)

	must(t, os.RemoveAll(filepath.Join(p.to.dir, copyPrefix+"b")))
	p.home.streams.all[streamKey{volumes: "a/b"}].contactAt = time.Time{}
	expect("lost replica", 1)

	isRefused.Store(true)
	p.from.put("a", "last")
	if _, err := job(); err == nil {
		t.Fatal("a refused transfer has succeeded")
	}
	isRefused.Store(false)
	expect("after a failure", 1)
	_, err := run(t, p.replica, api.VolumeJob{Kind: api.JobActivate, Until: occasion}, "a", "b")
	must(t, err)
}

func TestStrictPauseEndsAtItsLimit(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, f freezer) {
		a, e := newAgent(t)
		e.users["a"] = []task.VolumeUser{c}
		ended := make(chan time.Duration, 1)
		limit := pauseLimit{longest: 20 * time.Millisecond, isStrict: true, ended: func(d time.Duration) { ended <- d }}
		resume, err := a.pause(t.Context(), []api.JobVolume{{Name: "a"}}, limit)
		if length := <-ended; length < limit.longest || f.isFrozen() {
			t.Errorf("the pause took %s; still frozen: %t", length, f.isFrozen())
		}
		if err == nil {
			err = resume()
		}
		if !errors.Is(err, errLongPause) {
			t.Errorf("the pause has ended with %v", err)
		}
	})
}

func TestPauseHoldsCommands(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, _ freezer) {
		a, e := newAgent(t)
		volumes, limit := []api.JobVolume{{Name: "a"}}, pauseLimit{longest: maxPause}
		e.users["a"] = []task.VolumeUser{c}
		resume, err := a.pause(t.Context(), volumes, limit)
		must(t, err)
		if e.held.Load() != 1 {
			t.Error("commands may start during the pause")
		}
		must(t, resume())
		e.users["a"] = []task.VolumeUser{{Name: "cannot be paused", Writes: true}}
		if _, err := a.pause(t.Context(), volumes, limit); err == nil || e.held.Load() != 0 {
			t.Errorf("%d containers are held after a pause that has ended with %v", e.held.Load(), err)
		}
	})
}

func TestRepeatedLongPausesFallBackToPeriodicTransfers(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, _ freezer) {
		p, job := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
		p.from.users["a"] = []task.VolumeUser{c}
		p.home.streams.interval = 20 * time.Millisecond // longer than a job, which therefore ends with its first complete round
		p.home.streams.longestPause = time.Nanosecond
		replica := filepath.Join(p.to.data(copyPrefix+"a"), dataDir)
		expectTransfer := func(hasProblem bool) {
			t.Helper()
			r, err := job()
			must(t, err)
			if got := r.Replication.Problem; strings.Contains(got, "not ext4") != hasProblem {
				t.Errorf("the reported problem is %q", got)
			}
			treetest.Same(t, replica, treetest.Describe(t, p.from.data("a")))
		}
		expectTransfer(true)

		before := treetest.Describe(t, p.from.data("a"))
		p.from.put("a", "more rows")
		if _, err := job(); !errors.Is(err, errLongPause) || !strings.Contains(err.Error(), "not ext4") {
			t.Errorf("with a recent replica, the job has ended with %v", err)
		}
		treetest.Same(t, replica, before)

		p.home.streams.all[streamKey{volumes: "a/b"}].syncedAt = time.Now().Add(-fallbackAge)
		expectTransfer(true)

		p.home.streams.longestPause = maxPause
		p.from.put("a", "the last rows")
		expectTransfer(false)
	})
}

func TestFailedFallbacksBackOff(t *testing.T) {
	s := stream{longPauses: maxLongPauses}
	for _, delay := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute} {
		s.delayFallback(occasion)
		if s.isFallbackDue(occasion.Add(delay-time.Second)) || !s.isFallbackDue(occasion.Add(delay)) {
			t.Errorf("the delay is %s, want %s", s.fallbackRetryAt.Sub(occasion), delay)
		}
	}
}

func TestPausesStayWithinTwoPercent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pauses := rapid.SliceOfN(rapid.IntRange(0, 250), 1, 10).Draw(t, "milliseconds")
		var budget pauseBudget
		var total time.Duration
		now := occasion
		for i := 0; now.Sub(occasion) < 5*time.Minute; i++ {
			pause := time.Duration(pauses[i%len(pauses)]) * time.Millisecond
			total += pause
			now = later(now.Add(time.Second), budget.nextPause()).Add(pause)
			budget.spend(now, pause)
		}
		if total*50 > now.Sub(occasion) {
			t.Fatalf("paused for %s in %s", total, now.Sub(occasion))
		}
	})
}

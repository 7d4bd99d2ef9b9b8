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

	"shoal/cluster/api"
	"shoal/task"
	"shoal/task/volume/tree/treetest"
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
	t.Run("tracked", func(t *testing.T) { testContinuousReplication(t, treetest.Ext4(t)) })
	t.Run("untracked", func(t *testing.T) { testContinuousReplication(t, treetest.Tmpfs(t, "8m")) })
}

func testContinuousReplication(t *testing.T, dir string) {
	p, job := newContinuousPair(t, dir)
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

	permit := p.replica.Permit
	p.replica.Permit = func(context.Context, api.CopyPermission) error { return errors.New("no leader") }
	p.from.put("a", "last")
	if _, err := job(); err == nil {
		t.Fatal("a refused transfer has succeeded")
	}
	p.replica.Permit = permit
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

func TestRepeatedLongPausesFailTheJob(t *testing.T) {
	contained(t, func(t *testing.T, c task.VolumeUser, _ freezer) {
		p, job := newContinuousPair(t, treetest.Tmpfs(t, "8m"))
		p.from.users["a"] = []task.VolumeUser{c}
		p.home.streams.interval = time.Millisecond
		p.home.streams.longestPause = time.Nanosecond
		if _, err := job(); !errors.Is(err, errLongPause) || !strings.Contains(err.Error(), "not ext4") {
			t.Errorf("the job has ended with %v", err)
		}
		if p.replicaFacts().Complete {
			t.Error("data from an incomplete pause was committed")
		}
	})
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

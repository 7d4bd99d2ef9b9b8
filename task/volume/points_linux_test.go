package volume

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/reclaim"
)

// pointNode has the volumes "data" and "log", which belong to one group.
type pointNode struct {
	*engine
	agent *Agent
	// space returns the disk space, which tests change.
	space atomic.Pointer[func() diskSpace]
}

func newPointNode(t *testing.T) *pointNode {
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	n := &pointNode{engine: e, agent: a}
	n.setSpace(func() diskSpace { return diskSpace{size: 1 << 30, free: 1 << 29} })
	a.spaceAt = func(string) diskSpace { return (*n.space.Load())() }
	a.Reclaimer = reclaim.New(func(dir string) (api.FileSystem, uint64, error) {
		space := a.spaceAt(dir)
		return api.FileSystem{Dir: dir, Size: space.size, Used: space.size - space.free, Free: space.free}, 1, nil
	}, a.Log)
	a.Reclaimer.Add(a.Reclaimable()...)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = a.RunPoints(ctx) })
	running.Go(func() { _ = a.Reclaimer.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return n
}

func (n *pointNode) setSpace(space func() diskSpace) { n.space.Store(&space) }

func (n *pointNode) save(point, text string) error {
	n.put("data", "data "+text)
	n.put("log", "log "+text)
	job := api.VolumeJob{Kind: api.JobBackup, Backup: api.PointsPlan(), Pause: true, Point: point, PointBytes: 1000}
	job.With = []api.BackupMember{{Volume: api.JobVolume{Name: "log"}, Plan: *job.Backup}}
	_, err := run(n.t, n.agent, job, "data")
	n.put("data", "migrated")
	n.put("log", "migrated")
	if err == nil {
		_, err = run(n.t, n.agent, api.VolumeJob{Kind: api.JobListPoints, Point: point}, "data", "log")
	}
	return err
}

func (n *pointNode) list(volume string) []api.NodePoint {
	r, err := run(n.t, n.agent, api.VolumeJob{Kind: api.JobListPoints}, volume)
	must(n.t, err)
	return r.Points
}

// has checks the texts that the points of both volumes restore.
func (n *pointNode) has(want ...string) {
	n.t.Helper()
	for _, volume := range []string{"data", "log"} {
		var got []string
		for _, p := range n.list(volume) {
			job := api.VolumeJob{Kind: api.JobRestore, Backup: api.PointsPlan(), Source: volume, Snapshot: p.Snapshot, Version: "1"}
			_, err := run(n.t, n.agent, job, "copy")
			must(n.t, err)
			_, err = run(n.t, n.agent, api.VolumeJob{Kind: api.JobActivate, Restored: true, Discard: true, Until: time.Now()}, "copy")
			must(n.t, err)
			got = append(got, p.ID+" "+n.text("copy")[len(volume)+1:])
		}
		if !slices.Equal(got, want) {
			n.t.Errorf("volume %s has the points %q, want %q", volume, got, want)
		}
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatal("timed out: " + what)
		}
	}
}

func TestPointsKeepTheMomentOfTheirJob(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	must(t, n.save("a", "one"), n.save("b", "lost attempt"), n.save("b", "two"))
	n.has("a one", "b two")
	remove := func(point string) {
		_, err := run(t, n.agent, api.VolumeJob{Kind: api.JobRemovePoint, Point: point}, "data", "log")
		must(t, err)
	}
	remove("a")
	remove("a")
	n.has("b two")
	remove("b")
	eventually(t, "the empty volume of the points is removed", func() bool { return !exists(n.data(api.PointsVolume)) })
	n.has()
}

func TestPointNeedsRoom(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	must(t, n.save("a", "one"))
	n.setSpace(func() diskSpace { return diskSpace{size: 100_000, free: 10_999} })
	if err := n.save("b", "two"); api.ReasonOf(err).Code != api.ReasonNoRoomForPoint {
		t.Errorf("a point that would take the reserve: %v", err)
	}
	// Without space for the spool, the point is stored before the job returns.
	n.setSpace(func() diskSpace { return diskSpace{size: 100_000, free: 11_000} })
	must(t, n.save("c", "three"))
	n.has("a one", "c three")
}

func TestOldestPointGivesWay(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	must(t, n.save("a", "one"), n.save("b", "two"), n.save("c", "three"))
	snapshots := func() int {
		found, _ := filepath.Glob(filepath.Join(n.data(api.PointsVolume), "*", "snapshots", "[0-9]*"))
		return len(found)
	}
	n.setSpace(func() diskSpace {
		if snapshots() > 4 {
			return diskSpace{size: 100, free: 9}
		}
		return diskSpace{size: 100, free: 10}
	})
	n.agent.points.changed.Notify()
	eventually(t, "a point gives way", func() bool { return snapshots() == 4 })
	n.has("b two", "c three")
}

func TestDamagedRepositoryDoesNotPreventPoints(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	must(t, n.save("a", "one"))
	for _, volume := range []string{"data", "log"} {
		must(t, os.WriteFile(filepath.Join(n.data(api.PointsVolume), volume, "repository.json"), nil, 0o600))
	}
	must(t, n.save("b", "two"))
	n.has("b two")
}

func TestPointHasTheWritesAfterItsFirstPass(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	for _, point := range []string{"a", "b"} {
		n.put("data", "data during the build")
		n.put("log", "log "+point)
		_, err := run(t, n.agent, api.VolumeJob{Kind: api.JobPreparePoint, PointBytes: 1000}, "data", "log")
		must(t, err)
		if pending := len(n.agent.points.firstPasses.list()); pending != 2 {
			t.Fatalf("%d volumes have a first pass, want 2", pending)
		}
		must(t, n.save(point, point))
		eventually(t, "the point has taken the first passes", func() bool { return len(n.agent.points.firstPasses.list()) == 0 })
	}
	n.has("a a", "b b")
}

func TestPointOfReplacedDataIsReadFromTheTrash(t *testing.T) {
	testenv.Need(t, testenv.Root)
	n := newPointNode(t)
	job := api.VolumeJob{Kind: api.JobBackup, Backup: api.PointsPlan(), Pause: true, Point: "undo", PointOfReplaced: true, PointDelay: time.Hour}
	job.With = []api.BackupMember{{Volume: api.JobVolume{Name: "log"}, Plan: *job.Backup}}
	for _, name := range []string{"data", "log"} {
		n.put(name, name+" not read yet")
		n.putCopy(name, "1", name+" restored")
	}
	_, err := run(t, n.agent, job, "data")
	must(t, err)
	n.put("data", "data replaced")
	n.put("log", "log replaced")
	_, err = run(t, n.agent, api.VolumeJob{Kind: api.JobActivate, Discard: true, Until: occasion}, "data", "log")
	must(t, err)
	n.list("data") // This ends the delay.
	_, err = run(t, n.agent, api.VolumeJob{Kind: api.JobListPoints, Point: "undo"}, "data", "log")
	must(t, err)
	n.has("undo replaced")
}

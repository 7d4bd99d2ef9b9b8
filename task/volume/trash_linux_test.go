package volume

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func trashOf(t *testing.T, a *Agent) []api.TrashEntry {
	t.Helper()
	found, err := a.Inspect(t.Context(), nil, false)
	must(t, err)
	return found.Trash
}

func runOn(t *testing.T, a *Agent, job api.VolumeJob, v api.JobVolume) error {
	job.Volumes = []api.JobVolume{v}
	_, err := a.Run(t.Context(), job, new(atomic.Uint64))
	return err
}

// TestDeletedDataIsInTheTrash checks that deleted volume data ends up in the trash and can be restored as the
// volume, no matter at which step the delete job was interrupted.
func TestDeletedDataIsInTheTrash(t *testing.T) {
	for kind, want := range map[api.JobKind]string{api.JobDelete: "volume", api.JobDropCopy: "replica", api.JobKeepAsCopy: "replica"} {
		for failAt, reached := 1, true; reached; failAt++ {
			a, e := newAgent(t)
			e.put("a", "volume")
			e.putCopy("a", "v1", "replica")
			job := api.VolumeJob{Kind: kind, Version: "v2"}
			e.failAt = failAt
			_, _ = run(t, a, job, "a")
			reached, e.failAt = e.calls >= failAt, 0
			_, err := run(t, a, job, "a")
			must(t, err)
			trash := trashOf(t, a)
			if len(trash) != 1 || trash[0].Volume != "a" || e.text(trash[0].Name) != want || *trash[0].Bytes != uint64(len(want)) {
				t.Fatalf("%s, after a failure at call %d: %+v", kind, failAt, trash)
			}
			for range 2 {
				_, err = run(t, a, api.VolumeJob{Kind: api.JobActivate, Undelete: trash[0].Name, Until: occasion}, "a")
				must(t, err)
			}
			if e.text("a") != want || len(trashOf(t, a)) > 0 {
				t.Fatalf("%s: after the undelete, the volume has %q", kind, e.text("a"))
			}
		}
	}
}

func TestPurgeLeavesNoTrash(t *testing.T) {
	a, e := newAgent(t)
	e.put("a", "volume")
	e.putCopy("a", "v1", "replica")
	for _, kind := range []api.JobKind{api.JobDelete, api.JobDropCopy} {
		_, err := run(t, a, api.VolumeJob{Kind: kind, Purge: true}, "a")
		must(t, err)
	}
	if left, _ := e.Volumes(t.Context()); len(left) > 0 {
		t.Errorf("%+v", left)
	}
}

func TestTrashIsEmptied(t *testing.T) {
	a, e := newAgent(t)
	for _, c := range [][2]string{{"hour", "1h"}, {"older", "7d"}, {"newer", "no duration"}} {
		e.put(c[0], "data")
		must(t, runOn(t, a, api.VolumeJob{Kind: api.JobDelete}, api.JobVolume{Name: c[0], Labels: map[string]string{api.TrashLabel: c[1]}}))
	}
	e.put("users", "data")
	left := func(after time.Duration, want string) {
		t.Helper()
		now := time.Now().Add(after)
		rest, err := a.emptyTrash(t.Context(), func(t trashed) bool { return t.hasExpired(now) || t.isDue(now, a.usedPercent(t.dir)) })
		must(t, err)
		var names []string
		for _, entry := range rest {
			names = append(names, entry.Volume)
		}
		if got := strings.Join(names, " "); got != want || len(trashOf(t, a)) != len(rest) {
			t.Errorf("after %s, the trash has %q, want %q", after, got, want)
		}
	}
	left(time.Minute, "hour older newer")
	left(2*time.Hour, "older newer")
	// The disk is 96% full at first, and 90% full after one trash entry is removed.
	a.usedPercent = func(string) float64 { return 84 + 6*float64(len(trashOf(t, a))) }
	left(2*time.Hour, "newer")
	a.usedPercent = func(string) float64 { return 85 }
	left(api.DefaultTrashTime-time.Minute, "newer")
	left(api.DefaultTrashTime, "")
	if e.text("users") != "data" {
		t.Error("a volume outside the trash was removed")
	}
}

func TestLowDiskKeepsTheTrashForADay(t *testing.T) {
	entry := trashed{TrashEntry: api.TrashEntry{DeletedAt: occasion, ExpiresAt: occasion.Add(api.DefaultTrashTime)}}
	if entry.isDue(occasion.Add(23*time.Hour), 94) || !entry.isDue(occasion.Add(24*time.Hour), 86) {
		t.Error("on a disk that is 86 to 94 % full, the data does not stay for exactly a day")
	}
}

func TestUsedPercent(t *testing.T) {
	disk := treetest.Tmpfs(t, "1000k")
	must(t, os.WriteFile(filepath.Join(disk, "file"), make([]byte, 900<<10), 0o600))
	if got := usedPercent(filepath.Join(disk, "removed", "_data")); got < 89 || got > 91 {
		t.Errorf("%.1f %% are used, want 90", got)
	}
}

// TestUndeleteOfExpiredData covers an undelete of data that has already expired from the trash. The node may
// report that there is nothing to undelete only if it has not yet changed the existing volume.
func TestUndeleteOfExpiredData(t *testing.T) {
	a, e := newAgent(t)
	e.put("a", "present")
	job := api.VolumeJob{Kind: api.JobActivate, Undelete: api.TrashPrefix + "a.expired", Until: occasion}
	r, err := run(t, a, job, "a")
	if err != nil || !r.NothingToUndelete || e.text("a") != "present" {
		t.Fatalf("%+v, %v; the volume has %q", r, err, e.text("a"))
	}
	// Move the volume's data aside, as an interrupted undelete would have done.
	_, err = a.setAside(t.Context(), api.JobVolume{Name: "a"}, occasion)
	must(t, err)
	if r, err = run(t, a, job, "a"); err == nil || r.NothingToUndelete {
		t.Errorf("after the volume's data was set aside: %+v, %v", r, err)
	}
}

// TestUnknownDataIsNotGivenUp checks that a node refuses to delete or replace volume data that is newer than
// the generation in the leader's record.
func TestUnknownDataIsNotGivenUp(t *testing.T) {
	recorded := api.DataIdentity{}.Next(occasion)
	newer := recorded.Next(occasion)
	for _, kind := range []api.JobKind{api.JobDelete, api.JobSetAside, api.JobKeepAsCopy} {
		a, e := newAgent(t)
		e.put("a", "newer")
		must(t, runOn(t, a, api.VolumeJob{Kind: api.JobIdentify}, api.JobVolume{Name: "a", Data: newer}))
		job := api.VolumeJob{Kind: kind, Version: "v1"}
		if err := runOn(t, a, job, api.JobVolume{Name: "a", Data: recorded}); err == nil || e.text("a") != "newer" {
			t.Errorf("%s: %v", kind, err)
		}
		must(t, runOn(t, a, job, api.JobVolume{Name: "a", Data: newer.Next(occasion)}))
	}
}

// TestIncompleteReplicaOfUnknownDataIsGivenUp checks that a node drops an incomplete volume replica even if
// the leader does not know its generation, because the leader learns only the generations of complete
// replicas.
func TestIncompleteReplicaOfUnknownDataIsGivenUp(t *testing.T) {
	a, e := newAgent(t)
	recorded := api.DataIdentity{}.Next(occasion)
	e.putCopy("a", "v1", "newer")
	replica, _, err := a.find(t.Context(), copyPrefix+"a")
	must(t, err, replica.replicated(record{Data: recorded.Next(occasion)}))
	drop := func() error {
		return runOn(t, a, api.VolumeJob{Kind: api.JobDropCopy}, api.JobVolume{Name: "a", Data: recorded})
	}
	if drop() == nil {
		t.Fatal("a complete replica of unknown data was dropped")
	}
	must(t, mirror.Release(replica.Dir), drop())
	if trash := trashOf(t, a); len(trash) != 1 || e.text(trash[0].Name) != "newer" {
		t.Errorf("the trash has %+v", trash)
	}
}

package volume

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal/internal/api"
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

// TestDeletedDataIsInTheTrash, wherever the job was interrupted, and can become the volume again.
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
		rest, err := a.emptyTrash(t.Context(), time.Now().Add(after))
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
	a.diskFull = func(string) bool { return len(trashOf(t, a)) > 1 }
	left(2*time.Hour, "newer")
	left(api.DefaultTrashTime-time.Minute, "newer")
	left(api.DefaultTrashTime, "")
	if e.text("users") != "data" {
		t.Error("a volume outside the trash was removed")
	}
}

// TestUnknownDataIsNotGivenUp: the leader's record is older than what the node has.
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

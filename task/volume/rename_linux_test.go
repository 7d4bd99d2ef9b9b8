package volume

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

var occasion = time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)

// TestJobsAreRepeated checks that repeating a job gives the same result, whether the first attempt failed at
// any engine call or completed.
func TestJobsAreRepeated(t *testing.T) {
	if testing.Short() {
		t.Skip("repeats each job for each of its engine calls")
	}
	aside := api.AsideName("a", occasion)
	for name, c := range map[string]struct {
		job   api.VolumeJob
		names []string
		want  map[string]string // the text of each volume afterwards
		check func(api.JobResult) bool
	}{
		"activate": {
			api.VolumeJob{Kind: api.JobActivate, Version: "v1"},
			[]string{"a", "b"},
			map[string]string{"a": "new a", "b": "new b", aside: "old"},
			func(r api.JobResult) bool { return slices.Equal(r.Aside, []string{"a"}) },
		},
		"set aside": {
			api.VolumeJob{Kind: api.JobSetAside},
			[]string{"a"},
			map[string]string{"a": "", aside: "old"},
			func(r api.JobResult) bool { return len(r.Aside) == 1 },
		},
		"keep as a copy": {
			api.VolumeJob{Kind: api.JobKeepAsCopy, Version: "v2"},
			[]string{"a"},
			map[string]string{"a": "", aside: ""},
			func(r api.JobResult) bool { return r.Bytes["a"] == uint64(len("old")) },
		},
		"delete": {api.VolumeJob{Kind: api.JobDelete}, []string{"a"}, map[string]string{"a": "", aside: ""}, func(api.JobResult) bool { return true }},
	} {
		t.Run(name, func(t *testing.T) {
			c.job.Until = occasion
			for failAt, reached := 1, true; reached; failAt++ {
				a, e := newAgent(t)
				e.put("a", "old")
				e.putCopy("a", "v1", "new a")
				e.putCopy("b", "v1", "new b")
				e.stopped["a"], e.failAt = failAt%2 == 0, failAt
				_, _ = run(t, a, c.job, c.names...)
				reached, e.failAt = e.calls >= failAt, 0
				r, err := run(t, a, c.job, c.names...)
				if err != nil || !c.check(r) {
					t.Fatalf("after a failure at call %d: %+v, %v", failAt, r, err)
				}
				for volume, want := range c.want {
					if got := e.text(volume); got != want {
						t.Fatalf("after a failure at call %d, %s has %q, want %q", failAt, volume, got, want)
					}
				}
			}
		})
	}
}

// TestKilledAfterRename covers a missing volume directory: the daemon was killed after the rename and before
// it created a new directory.
func TestKilledAfterRename(t *testing.T) {
	a, e := newAgent(t)
	e.put("a", "old")
	e.putCopy("a", "v1", "new")
	e.put(api.AsideName("a", occasion), "old")
	must(t, os.RemoveAll(e.data("a")))
	r, err := run(t, a, api.VolumeJob{Kind: api.JobActivate, Until: occasion}, "a")
	if err != nil || e.text("a") != "new" || len(r.Aside) != 1 {
		t.Errorf("%+v, %v; the volume has %q", r, err, e.text("a"))
	}
}

// TestActivationRefuses checks that an activation refuses incomplete data before it changes any volume.
func TestActivationRefuses(t *testing.T) {
	for want, spoil := range map[string]func(*engine, *api.VolumeJob){
		"taken at different times":           func(e *engine, _ *api.VolumeJob) { e.putCopy("b", "v2", "newer") },
		"not the version that was sent last": func(_ *engine, job *api.VolumeJob) { job.Version = "v2" },
		"was removed from the":               func(e *engine, _ *api.VolumeJob) { must(t, e.RemoveVolume(t.Context(), copyPrefix+"b")) },
		"cannot be used": func(e *engine, _ *api.VolumeJob) {
			must(t, os.Remove(filepath.Join(e.data(copyPrefix+"b"), dataDir, "file")))
		},
		"in use by container mine":   func(e *engine, _ *api.VolumeJob) { e.users["b"] = []task.VolumeUser{{Name: "mine"}} },
		"no such file or directory ": func(e *engine, job *api.VolumeJob) { e.put(restorePrefix+"a", "half"); job.Restored = true },
	} {
		a, e := newAgent(t)
		e.put("a", "old")
		e.putCopy("a", "v1", "new")
		e.putCopy("b", "v1", "new")
		job := api.VolumeJob{Kind: api.JobActivate, Until: occasion}
		spoil(e, &job)
		if _, err := run(t, a, job, "a", "b"); err == nil || !strings.Contains(err.Error()+" ", want) || e.text("a") != "old" {
			t.Errorf("want %q: %v; the volume has %q", want, err, e.text("a"))
		}
	}
}

// TestNoEmptyCopy checks that a volume that no longer exists does not turn into a replica that counts as complete.
func TestNoEmptyCopy(t *testing.T) {
	a, _ := newAgent(t)
	if r, err := run(t, a, api.VolumeJob{Kind: api.JobKeepAsCopy, Version: "v1"}, "a"); err != nil || len(r.Bytes) > 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestKeptCopyStays checks that a repeated job does not mistake a new volume with the same name for the
// volume that has moved.
func TestKeptCopyStays(t *testing.T) {
	a, e := newAgent(t)
	for _, text := range []string{"moved", "another"} {
		e.put("a", text)
		_, err := run(t, a, api.VolumeJob{Kind: api.JobKeepAsCopy, Version: "v1"}, "a")
		must(t, err)
	}
	if kept, err := os.ReadFile(filepath.Join(e.data(copyPrefix+"a"), dataDir, "file")); string(kept) != "moved" {
		t.Errorf("the copy has %q, %v", kept, err)
	}
}

// creator is a fake executor that records the assignment of the last container.
type creator struct {
	task.Executor
	got *api.Assignment
}

func (c *creator) Create(_ context.Context, _ *api.NodeState, a *api.Assignment) (string, []api.Note, error) {
	c.got = a
	return "id", nil, nil
}

func TestExecutor(t *testing.T) {
	a, e := newAgent(t)
	inner := &creator{}
	revision := &api.Revision{}
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "a{{.Task.Slot}}"}, {Type: mount.TypeVolume, Source: "other"}}}
	create := func(v api.TaskVolume) ([]api.Note, error) {
		v.Name = "a2"
		_, warning, err := NewExecutor(inner, e).Create(t.Context(), &api.NodeState{Node: &api.Node{}}, &api.Assignment{Task: &api.Task{Slot: 2, Volumes: []api.TaskVolume{v}}, Revision: revision})
		return warning, err
	}
	gone := func(when string) {
		if _, err := create(api.TaskVolume{Expected: true}); err == nil || !strings.Contains(err.Error(), "volume a2 is gone") {
			t.Errorf("%s: %v", when, err)
		}
	}
	gone("without the volume")
	_, err := create(api.TaskVolume{Arriving: true})
	must(t, err)
	gone("after a restore that was canceled")

	e.put("a2", "data")
	want := []api.Note{{Text: api.DataNotice + "volume a2 is a copy", Code: api.ReasonEarlierData, Name: "a2"}}
	if warning, err := create(api.TaskVolume{Expected: true, Notice: "a copy"}); err != nil || !slices.Equal(warning, want) {
		t.Errorf("with data: %+v, %v", warning, err)
	}
	e.stopped["a2"] = true
	_, err = run(t, a, api.VolumeJob{Kind: api.JobDelete}, "a2")
	must(t, err)
	gone("with the empty volume that a stopped container keeps")

	_, err = create(api.TaskVolume{Arriving: true})
	must(t, err)
	if m := inner.got.Revision.Spec.TaskTemplate.ContainerSpec.Mounts; !m[0].VolumeOptions.NoCopy || m[1].VolumeOptions != nil || revision.Spec.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions != nil {
		t.Errorf("only the arriving volume of this task is to do without the image's files: %+v", m)
	}

	// Once a user has chosen to start with an empty volume, the volume is treated like any other.
	for _, expected := range []bool{false, true} {
		_, err = create(api.TaskVolume{Expected: expected})
		must(t, err)
	}
}

func TestDeleteWaitsForTheRemovalOfAContainer(t *testing.T) {
	a, e := newAgent(t)
	e.put("a", "old")
	e.leaving = 2
	_, err := run(t, a, api.VolumeJob{Kind: api.JobDelete}, "a")
	must(t, err)
	if _, ok, err := a.find(t.Context(), "a"); ok || err != nil {
		t.Errorf("the empty volume is left: %v", err)
	}
}

// TestTransferYields checks that a job does not wait for an incoming transfer from a node that has failed.
func TestTransferYields(t *testing.T) {
	a, e := newAgent(t)
	e.putCopy("a", "v1", "new")
	transfer, unlock, err := a.locks.take(t.Context(), "a", true)
	must(t, err)
	context.AfterFunc(transfer, unlock)
	_, err = run(t, a, api.VolumeJob{Kind: api.JobActivate}, "a")
	must(t, err)
}

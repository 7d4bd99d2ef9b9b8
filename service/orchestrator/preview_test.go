package orchestrator

import (
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// These revision IDs stand for three kinds of service change. The change keeps all existing tasks, keeps only
// the tasks whose node still satisfies the constraints, or keeps no tasks.
const keptEverywhere, keptWhereAllowed, keptNowhere = "present", "placed", "other"

// planned returns a planned change to the service old, or the planned creation of a new service if old is nil.
func planned(old *api.Service, spec swarm.ServiceSpec) PlannedChange {
	if old == nil {
		return PlannedChange{Next: &api.Service{Meta: api.Meta{ID: "new"}, Spec: spec}}
	}
	next := api.Clone(old)
	next.Spec, next.Revision = spec, keptNowhere
	return PlannedChange{old, next}
}

// TestPreview tests a dry run of task placement on two nodes. One of the nodes runs the service that is being
// changed.
func TestPreview(t *testing.T) {
	s := store.New()
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, id := range []string{"n1", "n2"} {
			if err := tx.Put(readyNode(id)); err != nil {
				return err
			}
		}
		spec := wishFor(1, 3<<28)
		if err := tx.Put(&api.Service{Meta: api.Meta{ID: "old"}, Spec: spec, Revision: keptEverywhere}); err != nil {
			return err
		}
		for _, r := range []*api.Revision{{Meta: api.Meta{ID: keptEverywhere}}, {Meta: api.Meta{ID: keptWhereAllowed}, Like: keptEverywhere}, {Meta: api.Meta{ID: keptNowhere}}} {
			r.ServiceID, r.Spec = "old", spec
			if err := tx.Put(r); err != nil {
				return err
			}
		}
		return tx.Put(&api.Task{
			Meta: api.Meta{ID: "t"}, ServiceID: "old", Revision: keptEverywhere, NodeID: "n1", Slot: 1, DesiredState: swarm.TaskStateRunning,
			Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	global := wishFor(0, 0)
	global.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
	wrong := wishFor(1, 0)
	wrong.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == n3"}}
	placed := func(constraint string) swarm.ServiceSpec {
		spec := wishFor(1, 3<<28)
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{constraint}}
		return spec
	}
	startFirst := func(spec swarm.ServiceSpec) swarm.ServiceSpec {
		spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
		return spec
	}
	for name, test := range map[string]struct {
		changed  bool // If set, the test changes the existing service instead of creating a new service.
		spec     swarm.ServiceSpec
		revision string
		want     api.Preview
	}{
		"spread":       {false, wishFor(2, 0), keptNowhere, api.Preview{Nodes: map[string]int{"n1": 1, "n2": 1}}},
		"beside":       {false, wishFor(2, 1<<29), keptNowhere, api.Preview{Nodes: map[string]int{"n2": 2}}},
		"too much":     {false, wishFor(2, 3<<28), keptNowhere, api.Preview{Nodes: map[string]int{"n2": 1}, Waiting: 1, Why: "no suitable node (insufficient memory on 2 nodes: at most 256MiB free, 768MiB reserved by the service)"}},
		"in its place": {true, wishFor(2, 3<<28), keptNowhere, api.Preview{Nodes: map[string]int{"n1": 1, "n2": 1}}},
		"one more":     {true, wishFor(2, 3<<28), keptEverywhere, api.Preview{Nodes: map[string]int{"n2": 1}, Kept: 1}},
		"fewer":        {true, wishFor(0, 3<<28), keptEverywhere, api.Preview{}},
		"still there":  {true, placed("node.hostname != n2"), keptWhereAllowed, api.Preview{Kept: 1}},
		"moved":        {true, placed("node.hostname != n1"), keptWhereAllowed, api.Preview{Nodes: map[string]int{"n2": 1}}},
		"room beside":  {true, startFirst(wishFor(1, 3<<28)), keptNowhere, api.Preview{Nodes: map[string]int{"n1": 1}}},
		"no room beside": {
			true, startFirst(placed("node.hostname == n1")),
			keptNowhere,
			api.Preview{Nodes: map[string]int{"n1": 1}, StopsFirst: "no suitable node (constraint node.hostname==n1 not satisfied on 1 node; insufficient memory on 1 node: 256MiB free, 768MiB reserved by the service)"},
		},
		"everywhere":    {false, global, keptNowhere, api.Preview{Nodes: map[string]int{"n1": 1, "n2": 1}}},
		"nowhere":       {false, wrong, keptNowhere, api.Preview{Waiting: 1, Why: "no suitable node (constraint node.hostname==n3 not satisfied on 2 nodes)"}},
		"without bound": {false, wishFor(1<<40, 1<<29), keptNowhere, api.Preview{Nodes: map[string]int{"n2": 2}, Waiting: maxDryRunTasks - 2, Why: "no suitable node (insufficient memory on 2 nodes: at most 256MiB free, 512MiB reserved by the service)"}},
	} {
		t.Run(name, func(t *testing.T) {
			change := planned(nil, test.spec)
			if test.changed {
				old, _ := s.View().Services.Get("old")
				change = planned(old, test.spec)
			}
			change.Next.Revision = test.revision
			got := Preview(s.View(), []PlannedChange{change})
			if diff := cmp.Diff([]api.Preview{test.want}, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestPreviewOfRoom checks that in a dry run, removing a service frees resources for the services that come
// later in the request.
func TestPreviewOfRoom(t *testing.T) {
	s := store.New()
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		r := &api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "old", Number: 1, Spec: wishFor(1, 3<<28)}
		task := &api.Task{
			Meta: api.Meta{ID: "t"}, ServiceID: "old", Revision: "r", NodeID: "n1", Slot: 1, DesiredState: swarm.TaskStateRunning,
			Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		}
		return errors.Join(tx.Put(readyNode("n1")), tx.Put(r), tx.Put(task), tx.Put(&api.Service{Meta: api.Meta{ID: "old"}, Spec: r.Spec, Revision: "r"}))
	})
	if err != nil {
		t.Fatal(err)
	}
	old, _ := s.View().Services.Get("old")
	another := planned(nil, wishFor(1, 3<<28))
	if got := Preview(s.View(), []PlannedChange{another}); got[0].Waiting != 1 {
		t.Errorf("beside what is there: %+v", got)
	}
	if got := Preview(s.View(), []PlannedChange{{Old: old}, another}); len(got) != 2 || got[1].Nodes["n1"] != 1 {
		t.Errorf("in the place of what goes: %+v", got)
	}
	moved := wishFor(1, 3<<28)
	moved.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == n3"}}
	if got := Preview(s.View(), []PlannedChange{planned(old, moved), another}); got[0].Waiting != 1 || got[1].Waiting != 1 {
		t.Errorf("in the place of what cannot go: %+v", got)
	}
}

// TestPreviewOfSchedule checks that in a dry run, changing a scheduled job replaces no task of the job's current run.
func TestPreviewOfSchedule(t *testing.T) {
	now := time.Date(2026, 12, 20, 1, 0, 0, 0, time.UTC)
	var spec swarm.ServiceSpec
	scheduled("30 3 * * *")(&spec)
	old := &api.Service{Meta: api.Meta{ID: "old"}, Spec: spec, JobStatus: &swarm.JobStatus{}}
	SetSchedule(old, nil, false, now)
	StartRun(old, time.Time{}, now)
	s := store.New()
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		return errors.Join(tx.Put(readyNode("n1")), tx.Put(old), tx.Put(&api.Task{
			Meta: api.Meta{ID: "t"}, ServiceID: "old", NodeID: "n1", DesiredState: swarm.TaskStateRunning,
		}))
	}); err != nil {
		t.Fatal(err)
	}
	const next = "with its next run, at 2026-12-20 03:30:00 UTC"
	change := func(old *api.Service, forced bool) PlannedChange {
		c := planned(old, spec)
		SetSchedule(c.Next, old, forced, now)
		return c
	}
	got := Preview(s.View(), []PlannedChange{change(nil, false), change(old, false), change(old, true)})
	if diff := cmp.Diff([]api.Preview{{Starts: next}, {Starts: next, Kept: 1}, {Nodes: map[string]int{"n1": 1}}}, got); diff != "" {
		t.Error(diff)
	}
}

func wishFor(replicas uint64, memory int64) swarm.ServiceSpec {
	var spec swarm.ServiceSpec
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: memory}}
	return spec
}

package swarmimport

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestShare(t *testing.T) {
	for _, c := range []struct {
		replicas   uint64
		nodes, all int
		want       uint64
	}{
		{6, 1, 3, 2}, {6, 2, 3, 4}, {6, 3, 3, 6}, {1, 1, 3, 1}, {0, 1, 3, 0}, {5, 1, 2, 3}, {3, 5, 3, 3}, {3, 0, 3, 1},
	} {
		if got := share(c.replicas, c.nodes, c.all); got != c.want {
			t.Errorf("%d replicas on %d of %d nodes: %d, want %d", c.replicas, c.nodes, c.all, got, c.want)
		}
	}
}

// TestNewCluster checks the services in the new cluster at each step while three nodes are migrated from
// Docker Swarm.
func TestNewCluster(t *testing.T) {
	state := example()
	// This is the service db, which runs on node n2.
	state.Services[1].Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("pgdata")}
	plan := newPlan(state, accept())
	for name, want := range map[string][]struct {
		replicas uint64
		stopped  bool
	}{
		"web": {{1, false}, {2, false}, {3, false}},
		"api": {{1, true}, {2, false}, {3, false}},
		"db":  {{1, true}, {1, false}, {1, false}},
	} {
		service := plan.planned(t, name)
		spec := service.Start(Progress{Nodes: []string{"n3"}}, 3)
		for i, nodes := range [][]string{{"n3"}, {"n3", "n2"}, {"n3", "n2", "n1"}} {
			now := Progress{Nodes: nodes, Ended: len(nodes) == 3}
			if i > 0 {
				spec, _ = advance(spec, &service, now)
			}
			if got := *spec.Mode.Replicated.Replicas; got != want[i].replicas || stopped(spec.Labels) != want[i].stopped {
				t.Errorf("%s on %q: %d replicas, stopped %v, want %+v", name, nodes, got, stopped(spec.Labels), want[i])
			}
			if _, again := advance(spec, &service, now); again {
				t.Errorf("%s on %q changes again", name, nodes)
			}
		}
		if len(spec.Labels) != 0 {
			t.Errorf("%s keeps labels: %v", name, spec.Labels)
		}
	}
}

// TestFinish finishes the migration while node n2, which holds the data of the service db, stays in the old cluster.
func TestFinish(t *testing.T) {
	state := example()
	state.Services[1].Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{nfs("pgdata")}
	plan := newPlan(state, accept())
	here := Progress{Nodes: []string{"n3"}}
	finish := Progress{Nodes: []string{"n3"}, Finish: true}
	web, changed := advance(plan.planned(t, "web").Start(here, 3), nil, finish)
	if !changed || *web.Mode.Replicated.Replicas != 3 || len(web.Labels) != 0 {
		t.Errorf("changed %v, %+v", changed, web)
	}
	service := plan.planned(t, "db")
	db, _ := advance(service.Start(here, 3), nil, finish)
	if !waits(db) {
		t.Errorf("db runs in both clusters: %v", db.Labels)
	}
	if db, _ = advance(db, &service, Progress{Nodes: []string{"n3", "n2"}}); waits(db) || stopped(db.Labels) {
		t.Errorf("n2 has moved after all, and db is stopped: %v", db.Labels)
	}
}

// TestChangedHome covers the case where the old cluster starts the service db on a different node between the
// migrations of two nodes.
func TestChangedHome(t *testing.T) {
	state := example()
	state.Services[1].Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{nfs("pgdata")}
	db := newPlan(state, accept()).planned(t, "db").Start(Progress{Nodes: []string{"n3"}}, 3)

	state.Tasks[0].NodeID = "id1"
	now := newPlan(state, accept()).planned(t, "db")
	if db, _ = advance(db, &now, Progress{Nodes: []string{"n3", "n2"}}); !waits(db) || db.Labels[afterLabel] != "n1" {
		t.Errorf("n1 runs db in the old cluster, and it starts in the new one: %v", db.Labels)
	}
	if again, _ := advance(db, nil, Progress{Nodes: []string{"n3", "n2", "n1"}}); !waits(again) {
		t.Error("it starts although nobody knows where it runs now")
	}
	if db, _ = advance(db, &now, Progress{Nodes: []string{"n3", "n2", "n1"}}); stopped(db.Labels) {
		t.Error("it has moved, and is stopped")
	}
}

// TestScaled covers the case where the user changes a service's replica count between the migrations of two nodes.
func TestScaled(t *testing.T) {
	service := newPlan(example(), accept()).planned(t, "web")
	web := service.Start(Progress{Nodes: []string{"n3"}}, 3)
	web.Mode.Replicated.Replicas = new(uint64(0))
	for _, now := range []Progress{{Nodes: []string{"n3", "n2"}}, {Nodes: []string{"n3", "n2", "n1"}, Ended: true}} {
		if web, _ = advance(web, &service, now); *web.Mode.Replicated.Replicas != 0 {
			t.Errorf("new cluster, %+v: %d replicas", now, *web.Mode.Replicated.Replicas)
		}
	}
	old, _ := shrink(serviceOf("web", 6), 2, 3, false)
	old.Mode.Replicated.Replicas = new(uint64(0))
	if again, _ := shrink(old, 1, 3, false); *again.Mode.Replicated.Replicas != 0 {
		t.Errorf("old cluster: %d replicas", *again.Mode.Replicated.Replicas)
	}
	if was, _ := original(clone(old)); *was.Mode.Replicated.Replicas != 0 {
		t.Errorf("it is taken over with %d replicas", *was.Mode.Replicated.Replicas)
	}
}

func serviceOf(name string, replicas uint64) swarm.ServiceSpec {
	return service("s", name, replicas).Spec
}

// TestOldCluster scales down a service in the old Swarm cluster, and checks that the service's original spec
// can still be read back.
func TestOldCluster(t *testing.T) {
	had := service("s", "web", 3).Spec
	less, changed := shrink(had, 2, 3, false)
	if !changed || *less.Mode.Replicated.Replicas != 2 || *had.Mode.Replicated.Replicas != 3 {
		t.Errorf("two of three nodes: %+v", less.Mode.Replicated)
	}
	more, _ := shrink(less, 1, 3, true)
	if *more.Mode.Replicated.Replicas != 3 {
		t.Errorf("one node, and one replica more: %d", *more.Mode.Replicated.Replicas)
	}
	if was, _ := original(clone(more)); *was.Mode.Replicated.Replicas != 3 || len(was.Labels) != 0 {
		t.Errorf("it was %+v", was)
	}
	back, _ := shrink(less, 3, 3, false)
	if *back.Mode.Replicated.Replicas != 3 || len(back.Labels) != 0 {
		t.Errorf("with all nodes back: %+v", back)
	}
}

func TestHome(t *testing.T) {
	had := service("s", "db", 1).Spec
	stopped := stopAtHome(had, "n1")
	if _, changed := shrink(stopped, 1, 3, true); changed || *stopped.Mode.Replicated.Replicas != 0 {
		t.Error("a service that is stopped for its home must stay so")
	}
	if _, ok := startAtHome(stopped, "n2"); ok {
		t.Error("another node starts it")
	}
	if was, home := original(clone(stopped)); home != "n1" || *was.Mode.Replicated.Replicas != 1 {
		t.Errorf("home %q, %+v", home, was.Mode.Replicated)
	}
	if again, ok := startAtHome(stopped, "n1"); !ok || *again.Mode.Replicated.Replicas != 1 || len(again.Labels) != 0 {
		t.Errorf("started again: %v, %+v", ok, again)
	}
	paused := pause(swarm.ServiceSpec{}, "n1", 3)
	if next, _ := advance(paused, nil, Progress{Nodes: []string{"n2"}}); next.Labels[afterLabel] != "n1" {
		t.Errorf("paused for n1, and started without it: %v", next.Labels)
	}
}

func TestUnsettled(t *testing.T) {
	task := func(service, node string, state swarm.TaskState, err string) swarm.Task {
		return swarm.Task{ServiceID: service, NodeID: node, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Err: err}}
	}
	services := []swarm.Service{service("a", "a", 1), service("b", "b", 2), service("c", "c", 1), service("d", "d", 1), service("e", "e", 1)}
	tasks := []swarm.Task{
		task("a", "n1", swarm.TaskStateRunning, ""),
		// One of these two tasks has not been stopped yet.
		task("e", "n1", swarm.TaskStateRunning, ""), task("e", "n1", swarm.TaskStateRunning, ""),
		task("b", "n1", swarm.TaskStateRunning, ""), task("b", "n2", swarm.TaskStateStarting, ""),
		task("c", "", swarm.TaskStatePending, "no suitable node (scheduling constraints not satisfied on 3 nodes)"),
	}
	starting, nowhere := unsettledServices(services, tasks)
	if !slices.Equal(starting, []string{"b", "d", "e"}) || !slices.Equal(nowhere, []string{"c"}) {
		t.Errorf("starting %q, nowhere %q", starting, nowhere)
	}
	if got := exposedServices(services, tasks, "n1"); !slices.Equal(got, []string{"a", "b", "e"}) {
		t.Errorf("only on n1: %q", got)
	}
	if !hasActiveTasks(tasks, "n2") || hasActiveTasks(tasks, "n3") {
		t.Error("n2 has a task, n3 none")
	}
}

func TestRemaining(t *testing.T) {
	nodes := example().Nodes
	nodes[0].Spec.Labels = map[string]string{movedLabel: "true"}
	nodes[0].Status.State = swarm.NodeStateDown
	if remain, all := remaining(nodes, "id2"); remain != 1 || all != 3 {
		t.Errorf("%d of %d remain, want 1 of 3", remain, all)
	}
}

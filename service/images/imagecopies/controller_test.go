package imagecopies

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// wipe removes a node's images from its engine and from its content store.
func (w *world) wipe(nodeID string) {
	w.prune(nodeID)
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.engines[nodeID].stored)
}

func TestLostCopyIsReplaced(t *testing.T) {
	for name, tt := range map[string]struct {
		lose   func(*world)
		within time.Duration
		want   string
	}{
		"down":      {func(w *world) { w.setState("b", swarm.NodeStateDown) }, grace + 5*time.Second, "x>c"},
		"no engine": {func(w *world) { w.editNode("b", func(n *api.Node) { n.NoEngine = true }) }, grace + 5*time.Second, "x>c"},
		"drained":   {func(w *world) { w.setAvailability("b", swarm.NodeAvailabilityDrain) }, 3 * time.Second, "x>c"},
		"removed":   {func(w *world) { w.update(func(tx *store.Tx) error { return tx.Delete(api.KindNode, "b") }) }, 3 * time.Second, "x>c"},
		"wiped":     {func(w *world) { w.wipe("b") }, checkEvery + 15*time.Second, "x>b"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "a b c", func(w *world) {
				w.build("a", "x")
				w.deploy("web", "x")
				w.after(time.Second, "x>b")
				w.after(time.Hour)
				tt.lose(w)
				w.after(tt.within, tt.want)
				w.after(time.Hour)
				w.reports("")
			})
		})
	}
}

func TestShortOutagesAndNewLeadersCopyNothing(t *testing.T) {
	inWorld(t, "a b c", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x")
		w.after(time.Minute, "x>b")
		for i := range 20 {
			w.setState("b", swarm.NodeStateDown)
			if i%2 == 0 {
				w.depose()
				w.lead()
			}
			w.after(10 * time.Second)
			w.setState("b", swarm.NodeStateReady)
			w.after(3 * time.Second)
			w.reports("")
		}
	})
}

// TestCopiesOfTasksCount checks that an image copy that a task brought to a node is counted, even if it
// arrived after the node was last queried.
func TestCopiesOfTasksCount(t *testing.T) {
	inWorld(t, "a b c d", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x")
		w.after(time.Minute, "x>b")
		w.build("d", "x")
		w.setState("b", swarm.NodeStateDown)
		w.after(time.Hour)
	})
}

func TestIdleCost(t *testing.T) {
	inWorld(t, "a b c metered", func(w *world) {
		w.label("metered", api.MeteredLabel, "true")
		r := &api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "db", Spec: specOf("db"), Images: api.ImageSet{IDs: []string{"pulled"}}}
		r.Spec.TaskTemplate.ContainerSpec.Image = "postgres:17"
		w.put(r, &api.Service{Meta: api.Meta{ID: "db"}, Spec: r.Spec, Revision: "r"})
		w.build("a", "pulled")
		w.after(time.Hour)
		if asked := w.questions(); len(asked) > 0 {
			t.Errorf("questions about an image of a registry: %v", asked)
		}

		w.build("metered", "x")
		w.deploy("web", "x")
		w.after(time.Minute, "x>a")
		w.questions()
		w.after(time.Hour)
		if asked := w.questions(); len(asked) != 1 || asked["a"] > int(time.Hour/checkEvery) {
			t.Errorf("questions in an hour: %v", asked)
		}

		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		w.after(time.Second)
		w.questions()
		w.after(time.Hour)
		if asked := w.questions(); len(asked) > 0 {
			t.Errorf("questions after the service was removed: %v", asked)
		}
	})
}

func TestWhichNodeGetsTheCopy(t *testing.T) {
	full := func(e *engine) { e.store.Disk = api.FileSystem{Size: 20 << 30, Used: 18 << 30, Free: 2 << 30} }
	for name, tt := range map[string]struct {
		prepare     func(*world)
		constraints []string
		want        []string
		problem     string
	}{
		"constraints":          {constraints: []string{"node.hostname!=b"}, want: []string{"x>c"}},
		"only the builder may": {constraints: []string{"node.hostname==a"}},
		"the builder may not":  {constraints: []string{"node.hostname!=a"}, want: []string{"x>b", "x>c"}},
		"active before paused": {prepare: func(w *world) { w.setAvailability("b", swarm.NodeAvailabilityPause) }, want: []string{"x>c"}},
		"paused, not drained": {prepare: func(w *world) {
			w.setAvailability("b", swarm.NodeAvailabilityDrain)
			w.setAvailability("c", swarm.NodeAvailabilityPause)
		}, want: []string{"x>c"}},
		"another zone":     {prepare: func(w *world) { w.label("c", api.ZoneLabel, "far") }, want: []string{"x>c"}},
		"a permanent node": {prepare: func(w *world) { w.label("b", api.RemoveAfterLabel, "1h") }, want: []string{"x>c"}},
		"most free space":  {prepare: func(w *world) { w.editEngine("c", func(e *engine) { e.store.Disk.Free *= 2 }) }, want: []string{"x>c"}},
		"metered":          {prepare: func(w *world) { w.label("b", api.MeteredLabel, "true") }, want: []string{"x>c"}},
		"all nodes are full": {prepare: func(w *world) {
			w.editEngine("b", full)
			w.editEngine("c", full)
		}, problem: "only on node a: node b has too little free disk space, node c has too little free disk space"},
		"after a failure": {prepare: func(w *world) {
			w.editEngine("b", func(e *engine) { e.copyError = errors.New("broken") })
		}, want: []string{"x>b", "x>c"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "a arm b c", func(w *world) {
				if tt.prepare != nil {
					tt.prepare(w)
				}
				w.build("a", "x")
				w.deploy("web", "x", tt.constraints...)
				w.after(reportAfter/2, tt.want...)
				w.reports("")
				w.after(time.Hour)
				w.reports(tt.problem)
			})
		})
	}
}

func TestNodeWithTaskComesFirst(t *testing.T) {
	inWorld(t, "a b c", func(w *world) {
		w.build("a", "x")
		// The service and its task are two writes. A controller that runs between them sees no task.
		w.depose()
		w.addTask(w.deploy("web", "x"), "c", swarm.TaskStatePreparing)
		w.lead()
		w.after(time.Minute, "x>c")
	})
}

func TestEachPlatformHasTwoCopies(t *testing.T) {
	inWorld(t, "a b c arm1 arm2 arm3", func(w *world) {
		w.build("a", "x")
		w.build("arm1", "x-arm")
		w.deploy("web", "x x-arm")
		w.after(time.Hour, "x-arm>arm2", "x>b")
	})
}

func TestNodeThatJoinsGetsTheCopy(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x")
		w.after(time.Hour)
		w.reports("")
		if sole := w.controller.SoleHolders(); len(sole) != 1 {
			t.Fatalf("got the sole holders %v, want one", sole)
		}
		w.join("b")
		w.after(3*time.Second, "x>b")
		w.after(time.Minute)
		if sole := w.controller.SoleHolders(); len(sole) != 0 {
			t.Fatalf("got the sole holders %v after the copy", sole)
		}
	})
}

func TestFailingCopiesBackOff(t *testing.T) {
	inWorld(t, "a b", func(w *world) {
		w.editEngine("b", func(e *engine) { e.copyError = errors.New("broken") })
		w.build("a", "x")
		w.deploy("web", "x")
		if copies := w.wait(time.Hour); len(copies) < 5 || len(copies) > 15 {
			t.Errorf("%d copies in an hour", len(copies))
		}
		w.reports("only on node a: the copy to node b failed: broken")
	})
}

func TestManyImagesTakeTurns(t *testing.T) {
	inWorld(t, "a b c d e", func(w *world) {
		for i := range 20 {
			w.build("a", fmt.Sprint("x", i))
			w.deploy(fmt.Sprint("web", i), fmt.Sprint("x", i))
		}
		w.deploy("twin", "x0")
		if copies := w.wait(time.Minute); len(copies) != 20 {
			t.Errorf("copies: %v", copies)
		}
	})
}

func TestUselessCopyIsCanceled(t *testing.T) {
	inWorld(t, "a b c", func(w *world) {
		w.build("a", "huge")
		w.deploy("web", "huge")
		w.after(2*reportAfter, "huge>b")
		w.reports("node b is getting a copy")
		w.setAvailability("b", swarm.NodeAvailabilityDrain)
		w.after(5*time.Second, "huge>c")
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		w.after(time.Second)
		if w.running != 0 {
			t.Error("the image of a removed service is still being copied")
		}
	})
}

func TestImagesOfRollbacks(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		const good, bad = api.ReleaseSucceeded, api.ReleaseFailed
		for i, result := range []api.ReleaseResult{good, good, good, bad, bad, bad} {
			id := fmt.Sprint("v", i+1)
			w.build("a", id)
			r := w.deploy("web", id)
			state := &releases.State{Services: []releases.Service{{Name: "web", Spec: r.Spec, Images: r.Images}}}
			release, chunks, err := releases.New("shop", api.Release{Number: uint64(i + 1), Result: result}, state)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range chunks {
				w.put(c)
			}
			w.put(release)
			w.after(time.Second)
		}
		w.join("b")
		w.after(time.Second, "v6>b")
		w.after(time.Minute, "v2>b", "v3>b", "v5>b")
	})
}

// TestEarlierPlacementDoesNotCount checks that images are not copied to nodes that only an earlier revision's
// placement allowed. The user may have moved the service off a node that must not have its image.
func TestEarlierPlacementDoesNotCount(t *testing.T) {
	inWorld(t, "a b", func(w *world) {
		w.build("a", "x")
		w.depose()
		w.deploy("web", "x")
		w.deploy("web", "x", "node.hostname==a")
		w.lead()
		w.after(time.Hour)
	})
}

func TestImageOnHungEngine(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x")
		w.after(time.Minute)
		w.editNode("a", func(n *api.Node) { n.NoEngine = true })
		w.after(time.Minute)
		w.reports("is only on node a, where the Docker engine does not respond")
	})
}

func TestLostImageOfGitStack(t *testing.T) {
	inWorld(t, "a b", func(w *world) {
		w.put(&api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop"}})
		w.label("b", api.MeteredLabel, "true")
		w.build("a", "x")
		r := w.deploy("web", "x")
		w.addTask(r, "a", swarm.TaskStateRunning)
		stored := func(want ...api.LostImage) {
			t.Helper()
			if g, _ := w.store.View().GitStacks.Get("g"); !slices.Equal(g.LostImages, want) {
				t.Fatalf("lost images %+v, want %+v", g.LostImages, want)
			}
		}
		w.after(time.Minute)
		w.setState("a", swarm.NodeStateDown)
		w.after(grace - time.Second)
		stored()
		w.after(5 * time.Second)
		w.reports("no available node has it")
		stored(api.LostImage{ServiceID: "web", Revision: r.ID}) // No rebuild is requested yet, because the task may still be running.

		w.addTask(r, "b", swarm.TaskStateRejected)
		w.after(checkEvery)
		stored(api.LostImage{ServiceID: "web", Revision: r.ID, Rebuild: true})
		w.depose()
		w.lead()
		w.after(time.Hour)
		stored(api.LostImage{ServiceID: "web", Revision: r.ID, Rebuild: true})

		w.build("b", "x") // The rebuild produces the same image ID.
		g, _ := w.store.View().GitStacks.Get("g")
		g = api.Clone(g)
		g.Last, g.LostImages = &api.GitDeployment{State: api.GitDeployed, EndedAt: time.Now()}, nil
		w.put(g)
		w.after(time.Second)
		stored()
		w.reports("")
	})
}

// TestFinishedJobIsNotRebuilt checks that the lost image of a finished job is not rebuilt. Otherwise "docker
// system prune -a" could cause a migration job to run again.
func TestFinishedJobIsNotRebuilt(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		w.put(&api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop"}})
		w.build("a", "x")
		w.prune("a") // After the deployment, this would race with the copy into the content store.
		r := w.deploy("migrate", "x")
		s, _ := w.store.View().Services.Get("migrate")
		s = api.Clone(s)
		s.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		w.put(s)
		w.addTask(r, "a", swarm.TaskStateComplete)
		w.after(time.Hour)
		if g, _ := w.store.View().GitStacks.Get("g"); len(g.LostImages) > 0 {
			t.Fatalf("lost images %+v, want none", g.LostImages)
		}

		w.addTask(r, "a", swarm.TaskStatePreparing)
		w.after(checkEvery)
		if g, _ := w.store.View().GitStacks.Get("g"); len(g.LostImages) != 1 || !g.LostImages[0].Rebuild {
			t.Errorf("a task waits for the image, and the lost images are %+v", g.LostImages)
		}
	})
}

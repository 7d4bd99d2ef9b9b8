package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// withThreeMembers runs a test with the services a, b and c, which have their volumes on n1, n2 and n3. n4 is empty.
func withThreeMembers(t *testing.T, f func(w *world)) {
	t.Helper()
	inApartWorld(t, 4, func(w *world) {
		w.putHome("a", "n1", nil)
		w.putHome("b", "n2", nil)
		w.putHome("c", "n3", nil)
		w.putServices("a b c", "1", apart, ownVolume)
		w.wait(time.Minute)
		f(w)
	})
}

// expectFewest watches the number of running tasks for 40 s, and changes the leader every two seconds.
func (w *world) expectFewest(want int) {
	w.t.Helper()
	fewest := len(w.tasks(isRunning))
	for i := range 400 {
		w.wait(100 * time.Millisecond)
		fewest = min(fewest, len(w.tasks(isRunning)))
		if i%20 == 3 {
			w.depose()
			w.lead()
		}
	}
	if fewest != want {
		w.t.Fatalf("at worst %d tasks ran, want %d%s", fewest, want, w.dump())
	}
}

func TestMembersWithVolumesAreUpdatedInTurn(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		withThreeMembers(t, func(w *world) {
			w.putServices("a b c", "2", apart, ownVolume, updating(swarm.UpdateConfig{Order: order}), withLabel("shoal.start-timeout", "2s"))
			w.expectFewest(2)
			w.expectPlaces("a-2@n1 b-2@n2 c-2@n3")
			w.expectQuiet()
		})
	}
}

func TestReplicasAreUpdatedInTurnWithoutSpareNode(t *testing.T) {
	for order, fewest := range map[string]int{swarm.UpdateOrderStopFirst: 2, swarm.UpdateOrderStartFirst: 3} {
		inApartWorld(t, 3, func(w *world) {
			w.putServices("web", "1", apart, replicas(3))
			w.wait(time.Minute)
			w.putServices("web", "2", apart, replicas(3), updating(swarm.UpdateConfig{Order: order}))
			w.expectFewest(fewest)
			w.expectPlaces("web-2@n1 web-2@n2 web-2@n3")
			w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
		})
	}
}

func TestSidecarsOfMembersAreUpdatedInTurn(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		w.putServices("web", "1", apart, replicas(3))
		w.putSidecar("logs", "", "1")
		w.wait(brokenAfter + time.Minute)
		w.putSidecar("logs", "", "2", updating(swarm.UpdateConfig{}))
		w.expectFewest(3)
		w.expectPlaces("logs-2@n1 logs-2@n2 web-1@n1 web-1@n2")
	})
}

func TestIndirectSidecarsOfMembersAreUpdatedInTurn(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		ofApp := withLabel(api.SidecarOfLabel, "app")
		w.putServices("web", "1", apart, replicas(2))
		w.putSidecar("app", "", "1")
		w.putSidecar("agent", "pid", "1", ofApp)
		w.wait(brokenAfter + time.Minute)
		w.putSidecar("agent", "pid", "2", ofApp, updating(swarm.UpdateConfig{}))
		w.expectFewest(5)
		w.expectPlaces("agent-2@n1 agent-2@n2 app-1@n1 app-1@n2 web-1@n1 web-1@n2")
	})
}

func TestFailedUpdateReachesOneMember(t *testing.T) {
	withThreeMembers(t, func(w *world) {
		w.imageDoes("bad", "crash 2s")
		w.putServices("a b c", "bad", apart, ownVolume)
		w.wait(3 * brokenAfter)
		if old := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == t.ServiceID+"-1" }); len(old) != 2 {
			t.Fatalf("%d members still have the working version%s", len(old), w.dump())
		}
		w.expectTaskError(api.WaitsForMemberPrefix)
		w.putServices("a b c", "3", apart, ownVolume)
		w.expectFewest(2)
		w.expectPlaces("a-3@n1 b-3@n2 c-3@n3")
	})
}

func TestMemberThatCrashesWhileItsFixIsPreparedKeepsItsTurn(t *testing.T) {
	withThreeMembers(t, func(w *world) {
		w.imageDoes("bad", "crash 2s")
		w.putServices("a", "bad", apart, ownVolume)
		w.wait(3 * brokenAfter)
		for len(w.tasks(isRunning)) < 3 {
			w.wait(time.Second)
		}
		w.imageDoes("slow", "never")
		w.putServices("a", "slow", apart, ownVolume)
		w.wait(5 * time.Second) // The bad version crashes meanwhile, so its restart is the slot's newest task.
		w.putServices("b c", "3", apart, ownVolume)
		w.expectFewest(2)
		w.expectTaskError(api.WaitsForMemberPrefix + "a.1")
	})
}

func TestMembersWithBrokenSidecarsDoNotWaitForEachOther(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		w.imageDoes("bad", "reject")
		order := updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStopFirst})
		w.putServices("web", "1", apart, replicas(2), order)
		w.putSidecar("logs", "network", "bad")
		w.wait(3 * brokenAfter)
		w.depose()
		w.putServices("web", "2", apart, replicas(2), order)
		w.putSidecar("logs", "network", "2")
		w.lead()
		w.wait(2 * brokenAfter)
		w.expectPlaces("logs-2@n1 logs-2@n2 web-2@n1 web-2@n2")
	})
}

func TestBrokenMemberDelaysUpdateOnlyForAWhile(t *testing.T) {
	for name, breakMember := range map[string]func(*world){
		"lost host": func(w *world) { w.down("n1") },
		"crash loop": func(w *world) {
			w.imageDoes("1", "reject")
			w.report(w.runningOf("a").ID, swarm.TaskStateFailed, "task: non-zero exit (1)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withThreeMembers(t, func(w *world) {
				breakMember(w)
				w.putServices("b c", "2", apart, ownVolume)
				w.wait(time.Minute)
				w.expectPlaces("b-1@n2 c-1@n3")
				w.expectTaskError("one member at a time: a.1 (shoal.apart=db) is not healthy")
				w.wait(brokenAfter)
				w.expectPlaces("b-2@n2 c-2@n3")
			})
		})
	}
}

func TestReplicaWithoutNodeDoesNotBlockItsUpdate(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		w.putServices("web", "1", apart, replicas(3))
		w.wait(time.Minute)
		w.putServices("web", "2", apart, replicas(3))
		w.wait(brokenAfter + time.Minute)
		w.expectPlaces("web-2@n1 web-2@n2")
	})
}

func TestSecondDrainWaitsForFirstMember(t *testing.T) {
	withThreeMembers(t, func(w *world) {
		w.setAvailability(swarm.NodeAvailabilityDrain, "n2")
		w.wait(2 * brokenAfter)
		w.setAvailability(swarm.NodeAvailabilityDrain, "n1")
		w.wait(2 * brokenAfter)
		w.expectPlaces("a-1@n1 c-1@n3")
		w.setAvailability(swarm.NodeAvailabilityActive, "n2")
		w.expectFewest(2)
		w.expectPlaces("b-1@n2 c-1@n3")
	})
}

func TestVolumeMoveWaitsForItsTurn(t *testing.T) {
	withThreeMembers(t, func(w *world) {
		w.setAvailability(swarm.NodeAvailabilityDrain, "n2")
		for _, phase := range []api.OperationPhase{api.PhasePreparing, api.PhaseStopping} {
			w.wait(time.Second)
			w.putHome("a", "n1", &api.VolumeOperation{Kind: api.OperationMove, From: "n1", To: "n4", Phase: phase})
		}
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 c-1@n3")
		w.setAvailability(swarm.NodeAvailabilityActive, "n2")
		w.expectFewest(2)
		w.expectPlaces("b-1@n2 c-1@n3")
		w.putHome("a", "n4", nil)
		w.wait(time.Minute)
		w.expectPlaces("a-1@n4 b-1@n2 c-1@n3")
	})
}

func TestUpdateBeginsWithTheUnhealthyMember(t *testing.T) {
	inApartWorld(t, 3, func(w *world) {
		w.putServices("web", "1", apart, replicas(3))
		w.wait(time.Minute)
		last := api.Clone(w.tasks(func(t *api.Task) bool { return t.Slot == 3 })[0])
		last.Unhealthy = true
		w.update(func(tx *store.Tx) error { return tx.Put(last) })
		w.putServices("web", "2", apart, replicas(3), updating(swarm.UpdateConfig{Parallelism: 1}))
		w.wait(time.Minute)
		w.expectPlaces("web-2@n1 web-2@n2 web-2@n3")
	})
}

func TestRestoredDataMayJoinAnotherMember(t *testing.T) {
	withThreeMembers(t, func(w *world) {
		v := w.store.View()
		a, _ := v.Services.Get("a")
		if RefusalAt(v, a)("n2") == "" {
			t.Error("a move to the node of another member is accepted")
		}
		if why := RefusalAtHome(v, a)("n2"); why != "" {
			t.Errorf("a restore on that node is refused: %s", why)
		}
	})
}

package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// fill fills or frees the disk of a node. If isHidden is set, only a transfer finds out that the disk is full.
func (w *world) fill(nodeID string, isFull, isHidden bool) {
	w.record.note("%s: full=%t hidden=%t", nodeID, isFull, isHidden)
	w.locked(func() {
		w.nodes[nodeID].full = isFull
		w.nodes[nodeID].hidesFull = isHidden
	})
}

func (w *world) refusalsOf(nodeID string) (count int) {
	w.locked(func() { count = w.nodes[nodeID].refusals })
	return count
}

func (w *world) statusOf(name string) api.VolumeStatus {
	w.t.Helper()
	s, err := volumeapi.Get(w.ctx, w.Control, name, false)
	w.must(err)
	return s
}

func (w *world) saysNoRoom(name string) bool {
	return slices.ContainsFunc(w.statusOf(name).Warnings, func(text string) bool { return strings.Contains(text, "no node has room") })
}

// takesAtMost fails the test if a step takes longer than a limit of simulated time.
func (w *world) takesAtMost(limit time.Duration, step func()) {
	w.t.Helper()
	began := time.Now()
	step()
	if took := time.Since(began); took > limit {
		w.t.Fatalf("the step took %s, want at most %s", took, limit)
	}
}

func TestReplicasNeedRoom(t *testing.T) {
	all := scenarios{
		"a full node gets no transfer": func(w *world) {
			w.fill("n2", true, false)
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"))
			w.copied("data", "n3")
			if count := w.refusalsOf("n2"); count > 0 {
				w.t.Errorf("n2 has got %d transfers", count)
			}
			w.rest()
		},
		"a first transfer does not fit": func(w *world) {
			w.fill("n2", true, true)
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"), mounts("log"))
			w.takesAtMost(30*time.Second, func() { w.copied("data", "n3") })
			w.rest()
		},
		"no node has room, and then one has": func(w *world) {
			w.fill("n2", true, false)
			w.fill("n3", true, false)
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"))
			w.await("the status has the reason", func() bool { return w.saysNoRoom("data") })
			version := w.volume("data").Version
			time.Sleep(time.Hour)
			if v := w.volume("data"); v.Version > version+2 || !strings.Contains(v.Copies[0].Problem, "no space") {
				w.t.Fatalf("version %d after %d, with %+v", v.Version, version, v.Copies)
			}
			w.fill("n3", false, false)
			w.takesAtMost(time.Minute, func() { w.copied("data", "n3") })
			w.rest()
		},
		"transfers that do not fit become rare, and leave nothing": func(w *world) {
			w.fill("n2", true, true)
			w.fill("n3", true, true)
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"))
			time.Sleep(50 * time.Minute)
			if count := w.refusalsOf("n2") + w.refusalsOf("n3"); count > 12 || !w.saysNoRoom("data") {
				w.t.Fatalf("%d transfers, with the status %+v", count, w.statusOf("data"))
			}
			w.locked(func() {
				if w.nodes["n2"].dirs[copyPrefix+"data"] != nil || w.nodes["n3"].dirs[copyPrefix+"data"] != nil {
					w.t.Error("a partial replica is left")
				}
			})
			w.fill("n2", false, false)
			w.copied("data", "n2")
			w.rest()
		},
		"a move goes to a node with room": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.fill("n2", true, false)
			if err := w.move("data", "n2"); err == nil || !strings.Contains(err.Error(), "must stay free") {
				w.t.Fatalf("a move to the full node: %v", err)
			}
			w.must(w.move("data", ""))
			w.runs("db", "n3")
		},
		"a drain moves a highly available volume to a node with room": func(w *world) {
			w.fill("n2", true, false)
			w.fill("n3", true, false)
			w.deploy("db", "n1", mounts("data", "shoal.ha=true"))
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.await("the volume is stranded", func() bool { return strings.Contains(w.volume("data").Stranded, "no space") })
			w.fill("n3", false, false)
			w.runs("db", "n3")
			if count := w.refusalsOf("n2"); count > 0 {
				w.t.Errorf("n2 has got %d transfers", count)
			}
		},
	}
	for _, label := range []string{"shoal.copies.every=1m", "shoal.ha=true"} {
		all["a complete replica stays until its replacement is complete, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.fill("n3", true, false)
			w.fill("n2", true, false)
			time.Sleep(10 * time.Minute)
			if w.copied("data", "n2"); !w.saysNoRoom("data") {
				w.t.Fatalf("%+v", w.statusOf("data"))
			}
			w.fill("n3", false, false)
			w.copied("data", "n2", "n3 (not complete)")
			w.copied("data", "n3")
		}
		all["the only node gets room again, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.availability("n3", swarm.NodeAvailabilityDrain)
			w.fill("n2", true, false)
			w.await("the status has the reason", func() bool { return w.saysNoRoom("data") })
			w.fill("n2", false, false)
			w.await("the replica is updated", func() bool { return w.volume("data").Copies[0].Problem == "" && !w.saysNoRoom("data") })
		}
		all["a replica leaves a drained node at once, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.availability("n2", swarm.NodeAvailabilityDrain)
			w.takesAtMost(30*time.Second, func() { w.copied("data", "n3") })
		}
		all["a replica on a drained node stays up to date while no node has room, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.fill("n3", true, false)
			w.availability("n2", swarm.NodeAvailabilityDrain)
			time.Sleep(10 * time.Minute)
			if c, _ := w.volume("data").CopyOn("n2"); time.Since(c.At) > 2*time.Minute || c.Unwanted || !w.saysNoRoom("data") {
				w.t.Fatalf("%+v", w.statusOf("data"))
			}
			w.fill("n3", false, false)
			w.copied("data", "n3")
		}
	}
	all.run(t)
}

func (w *world) withReplicaOnN2(label string) {
	w.t.Helper()
	w.fill("n3", true, false)
	w.deploy("db", "n1", mounts("data", "shoal.copies=2", label))
	w.copied("data", "n2")
	w.fill("n3", false, false)
}

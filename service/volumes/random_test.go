package volumes_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// TestRandom performs random operations and faults at random times, while the simulated nodes check that
// volume data stays safe. SHOAL_SOAK=N tries N times 150 seeds. IDs and goroutine scheduling are not
// seeded, so a failing run prints its event history, and reproducing it may need -count.
func TestRandom(t *testing.T) {
	for seed := range uint64(repeat.Times(3, 45, 150)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simulateSeed(t, seed, 2+int(seed%3), func(w *world) {
				c := newChaos(w)
				for range 25 {
					time.Sleep(w.about(pick(w, 20*time.Millisecond, 500*time.Millisecond, 2*time.Second, 2*time.Second, 12*time.Second)))
					c.act()
				}
				c.end()
				w.rest()
			})
		})
	}
}

func pick[T any](w *world, of ...T) T { return of[w.record.intN(len(of))] }

// chaos simulates a user who runs random operations on unreliable hardware.
type chaos struct {
	*world
	services map[string][]option
	names    []string // the names of the services
	volumes  []string
	scales   bool
	// lossless disables operations that may lose writes. With lossless set, no task may ever miss a write.
	lossless bool
	// keepsServices disables the removal of services.
	keepsServices bool
}

func newChaos(w *world) *chaos {
	c := &chaos{world: w, lossless: pick(w, true, false, false), names: []string{"db"}, volumes: []string{"data"}}
	failover := pick(w, "0s", "10s", "manual")
	if c.lossless {
		failover = "manual"
	}
	labels := []string{"shoal.copies=" + pick(w, "1", "2", "2", "3"), "shoal.copies.every=30s", "shoal.copies.failover=" + failover}
	data := mounts("data", labels...)
	switch w.record.intN(9) {
	case 0:
		c.services = map[string][]option{"db": {data}}
	case 1:
		c.services, c.volumes = map[string][]option{"db": {data, mounts("log")}}, []string{"data", "log"}
	case 2:
		c.services, c.names = map[string][]option{"db": {data}, "web": {mounts("data")}}, []string{"db", "web"}
	case 3:
		c.services, c.volumes, c.scales = map[string][]option{"db": {mounts("data{{.Task.Slot}}", labels...), replicas(2)}}, []string{"data1", "data2"}, true
	case 4:
		c.services = map[string][]option{"db": {data, labeled("shoal.exclusive=true")}}
	case 5:
		c.services, c.names = map[string][]option{"db": {data}, "dump": {mounts("data"), job(pick(w, "0s", "5s"))}}, []string{"db", "dump"}
	case 6:
		c.services, c.scales = map[string][]option{"db": {data, replicas(2), startFirst}}, true
	case 7, 8:
		shared := mounts("data", "shoal.ha=true", "shoal.copies.failover="+failover)
		c.services = map[string][]option{"db": {shared, replicas(2), startFirst}, "web": {shared}, "dump": {shared, job("5s")}}
		c.names = []string{"db", "web", "dump"}
	}
	for _, name := range c.names {
		w.create(name, c.services[name]...)
	}
	if pick(w, true, true, false) { // with volume replicas and backups, fewer operations are refused
		w.rest()
		for _, name := range c.volumes {
			w.must(w.backUp(name, 0))
			w.ends(name, false, "saved")
		}
	}
	return c
}

// act performs one random operation. The cluster may refuse the operation, and the test checks only the
// effects of accepted operations.
func (c *chaos) act() {
	w := c.world
	node, volume, service := pick(w, w.machines()...), pick(w, c.volumes...), pick(w, c.names...)
	switch n := w.record.intN(32); {
	case n >= 30:
		w.fill(node, pick(w, true, true, false), pick(w, true, false))
	case n < 5:
		_ = w.move(volume, pick(w, node, ""))
	case n < 6:
		w.record.note("cancel: %v", volumeapi.Cancel(w.ctx, w.Control, volume))
	case n < 8:
		w.lose(node)
		if pick(w, true, false) {
			w.crash(node)
		}
	case n < 12:
		for id := range w.nodes {
			w.reconnect(id)
		}
	case n < 14:
		w.lead()
	case n < 15:
		w.crash(node)
	case n < 16:
		w.change(service, restarted)
	case n < 17 && c.scales:
		w.change(service, replicas(pick[uint64](w, 0, 1, 2, 3)))
	case n < 18:
		if c.keepsServices {
			return
		}
		w.removeService(service)
		time.Sleep(w.about(time.Second))
		w.create(service, c.services[service]...)
	case n < 20:
		w.availability(node, pick(w, swarm.NodeAvailabilityDrain, swarm.NodeAvailabilityActive, swarm.NodeAvailabilityActive))
	case n < 21:
		_ = w.relabel(volume, "shoal.copies="+pick(w, "1", "2", "3"), "shoal.copies.failover=manual")
	case n < 22:
		w.failJobs(pick(w, api.JobActivate, api.JobActivate, api.JobSend, api.JobKeepAsCopy, api.JobSetAside, api.JobDropCopy, api.JobRestore), pick(w, true, false))
	case n < 23:
		odds := pick(w, 2, 5, 1000)
		w.locked(func() {
			w.fault = func(string, api.VolumeJob, bool) error {
				if w.record.intN(odds) > 0 {
					return nil
				}
				return pick(w, errLost, errors.New("input/output error"))
			}
		})
	case n < 25:
		_ = w.backUp(volume, pick(w, 0, time.Minute))
	case c.lossless:
	case n < 27:
		_ = w.failOver(volume, pick(w, node, ""), pick(w, true, false))
	case n < 29:
		_ = w.restore(volume, api.BackupRequest{Node: pick(w, node, ""), Force: true})
	case w.volume(volume).Problem != "":
		time.Sleep(5 * time.Second) // wait, because a new home node does not wait for the tasks on the old home node to stop
		if w.volume(volume).Problem != "" {
			_ = w.setHome(volume, node, false)
		}
	}
}

// end clears all injected faults, and does what the cluster asks the user to do: if the volumes of one
// service have different home nodes, it moves them to the same node.
func (c *chaos) end() {
	w := c.world
	w.failJobs("", false)
	for id := range w.nodes {
		w.reconnect(id)
		w.fill(id, false, false)
		w.availability(id, swarm.NodeAvailabilityActive)
	}
	for _, name := range c.names { // restart the services, because an update may have paused
		if s, _ := w.View().Services.One(store.ByName, name); s.UpdateStatus != nil {
			w.change(name, restarted)
		}
	}
	if len(c.volumes) < 2 || c.scales {
		return
	}
	w.await("both volumes are on one node", func() bool {
		data, log := w.volume("data"), w.volume("log")
		idle := data.Operation == nil && log.Operation == nil
		if idle && data.Home != log.Home {
			if err := w.move("log", data.Home); err != nil && strings.Contains(err.Error(), "gives it another home") {
				_ = w.setHome("log", data.Home, true)
			}
		}
		return idle && data.Home == log.Home
	})
}

package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestVolumeOnItsOwnDisk(t *testing.T) {
	scenarios{
		"a restore in place is refused before the service stops": func(w *world) {
			w.backedUp(0)
			w.locked(func() { w.nodes["n1"].dirs["data"].mounted = true })
			if err := w.restore("data", api.BackupRequest{Force: true}); err == nil || !strings.Contains(err.Error(), "a disk is mounted") {
				w.t.Errorf("restore: %v", err)
			}
		},
		"no data moves or fails over onto a disk": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.locked(func() { w.nodes["n2"].dir("data").mounted = true })
			for _, err := range []error{w.move("data", "n2"), w.failOver("data", "n2", true)} {
				if err == nil || !strings.Contains(err.Error(), "a disk is mounted") {
					w.t.Errorf("%v", err)
				}
			}
			w.lose("n1")
			time.Sleep(time.Hour)
			if v := w.volume("data"); v.Home != "n1" {
				w.t.Errorf("the volume has failed over automatically: %+v", v)
			}
			w.shows("data", "down", "a disk is mounted on volume data on n2, so there is no failover until you unmount the disk")
			w.locked(func() { w.nodes["n2"].dir("data").mounted = false })
			w.runs("db", "n2")
		},
		"a failover passes over the replica on a node with a disk": func(w *world) {
			w.withCopy(nil)
			w.must(w.relabel("data", "shoal.copies=3"))
			w.copied("data", "n2", "n3")
			w.rest()
			w.lose("n1")
			time.Sleep(time.Minute)
			preferred, other := "n2", "n3"
			if strings.Contains(w.status("data").Problem, " on n3") {
				preferred, other = other, preferred
			}
			w.locked(func() { w.nodes[preferred].dir("data").mounted = true })
			time.Sleep(time.Hour)
			if v := w.volume("data"); v.Home != other {
				w.t.Errorf("the home is %s, want %s", v.Home, other)
			}
		},
		"the service stops while an old disk hides its data": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.locked(func() { w.nodes["n1"].dirs["data"].hidden = true })
			w.await("the service has stopped", func() bool { return len(w.runsOn("db")) == 0 })
			w.never("db")
			w.shows("data", api.VolumeStateMissing, "Unmount the disk")
			w.locked(func() { w.nodes["n1"].dirs["data"].hidden = false })
			w.runs("db", "n1")
			w.rest()
		},
	}.run(t)
}

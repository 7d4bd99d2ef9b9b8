package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestWhatReturnsWithRestoredData(t *testing.T) {
	setHostname := func(w *world, hostname string) {
		w.edit(func(tx *store.Tx) error {
			v, _ := tx.Volumes.One(store.ByName, "data")
			v = api.Clone(v)
			v.Hostnames = []api.DataHostname{{Service: "db", Slot: 1, Hostname: hostname}}
			return tx.Put(v)
		})
	}
	endsWithHostname := func(w *world, want string) {
		w.t.Helper()
		w.ends("data", false, "is on n1")
		if got := w.volume("data").Hostnames; len(got) != 1 || got[0].Hostname != want {
			w.t.Errorf("hostnames %+v, want %s", got, want)
		}
	}
	saved := func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		setHostname(w, "old")
		w.saves("data", time.Hour, "")
	}
	scenarios{
		"from a backup, and back": func(w *world) {
			saved(w)
			setHostname(w, "new")
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			endsWithHostname(w, "old")
			w.runs("db", "n1")
			_, err := volumeapi.Undelete(w.ctx, w.Control, w.volume("data").Former[0].Aside, api.Undelete{Force: true})
			w.must(err)
			endsWithHostname(w, "new")
		},
		"from the trash": func(w *world) {
			saved(w)
			w.removeService("db")
			w.must(volumeapi.Remove(w.ctx, w.Control, "data", false))
			w.await("the volume is removed", func() bool { return w.volume("data").ID == "" })
			started, err := volumeapi.Undelete(w.ctx, w.Control, w.onlyInTrash().Name, api.Undelete{})
			w.must(err)
			if !strings.Contains(strings.Join(started.Warnings, "\n"), "shoal volume backup data /backups --every") {
				w.t.Errorf("the warnings do not name the lost schedule: %q", started.Warnings)
			}
			endsWithHostname(w, "old")
		},
	}.run(t)
}

func TestRemovedVolumeIsRestoredToItsGroup(t *testing.T) {
	for _, home := range []string{"n1", "n2"} {
		simulate(t, 2, func(w *world) {
			w.deploy("db", home, mounts("data"), mounts("log"))
			w.saves("data", 0, "")
			w.removeService("db")
			w.must(volumeapi.Remove(w.ctx, w.Control, "data", false))
			w.await("the volume is removed", func() bool { return w.volume("data").ID == "" })
			w.must(w.restore("data", api.BackupRequest{Force: true, With: []string{"log"}}))
			w.ends("data", false, "volume log is on "+home)
		})
	}
}

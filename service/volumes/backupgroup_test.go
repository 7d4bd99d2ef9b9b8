package volumes_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// backUp simulates a backup job whose own volume exists.
func (n *node) backUp(job api.VolumeJob) (r api.JobResult) {
	names := []string{job.Volumes[0].Name}
	for _, m := range job.With {
		names = append(names, m.Volume.Name)
	}
	moment := api.NewID()
	save := func(name string) api.VolumeSnapshot {
		s := api.VolumeSnapshot{ID: fmt.Sprint("b", len(n.w.backups[name])+1), At: time.Now(), Moment: moment}
		s.Hostnames = job.Volumes[0].Hostnames
		s.With = slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
		n.w.backups[name] = append(n.w.backups[name], backup{s, n.read(name)})
		return s
	}
	r.Snapshots = []api.VolumeSnapshot{save(names[0])}
	for _, name := range names[1:] {
		if n.dirs[name] == nil || n.dirs[name].loss() != "" {
			r.With = append(r.With, api.MemberResult{Name: name, Error: "it is gone"})
		} else {
			r.With = append(r.With, api.MemberResult{Name: name, Snapshot: save(name)})
		}
	}
	return r
}

func (w *world) deployWithLog() { w.deploy("db", "n1", mounts("data"), mounts("log")) }

// saves makes a backup, and waits for it.
func (w *world) saves(name string, every time.Duration, scope api.BackupScope, exclude ...string) {
	w.t.Helper()
	r := api.BackupRequest{BackupPlan: plan(every)}
	r.Scope = scope
	r.Exclude = exclude
	_, err := volumeapi.BackUp(w.ctx, w.Control, name, r)
	w.must(err)
	w.ends(name, false, "saved as")
}

// hasMoments checks how many backups the volumes data and log have, and how many moments they share.
func (w *world) hasMoments(data, log, shared int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	got := [3]int{len(w.backups["data"]), len(w.backups["log"])}
	for _, b := range w.backups["data"] {
		if slices.ContainsFunc(w.backups["log"], func(o backup) bool { return o.Moment == b.Moment }) {
			got[2]++
		}
	}
	if want := [3]int{data, log, shared}; got != want {
		w.t.Errorf("backups of data, of log and of both: %v, want %v", got, want)
	}
}

func TestGroupBackups(t *testing.T) {
	scenarios{
		"a schedule covers a volume that is added later": func(w *world) {
			w.backedUp(time.Hour)
			w.change("db", mounts("log"))
			time.Sleep(150 * time.Minute)
			w.hasMoments(3, 2, 2)
			if b := w.volume("log").Backup; b == nil || b.Plan.Every != 0 || !b.At.Equal(w.volume("data").Backup.At) {
				w.t.Errorf("the record of log: %+v", b)
			}
		},
		"equal schedules run once": func(w *world) {
			w.deployWithLog()
			w.saves("data", time.Hour, "")
			w.saves("log", time.Hour, "")
			time.Sleep(150 * time.Minute)
			w.hasMoments(4, 4, 4)
		},
		"equal schedules of single volumes share a pause": func(w *world) {
			w.deployWithLog()
			w.saves("data", time.Hour, api.ScopeVolume)
			time.Sleep(80 * time.Minute)
			w.saves("log", time.Hour, api.ScopeVolume)
			time.Sleep(130 * time.Minute)
			w.hasMoments(4, 3, 2)
		},
		"an excluded volume stays out": func(w *world) {
			w.deployWithLog()
			w.saves("data", time.Hour, "", "log")
			time.Sleep(90 * time.Minute)
			w.hasMoments(2, 0, 0)
		},
		"requests for both volumes at once": func(w *world) {
			w.deployWithLog()
			w.must(w.backUp("log", 0))
			w.must(w.backUp("data", 0))
			w.ends("log", false, "volume data was saved at the same moment")
			w.ends("data", false, "saved as b2")
			w.hasMoments(2, 2, 2)
		},
	}.run(t)
}

func TestGroupRestore(t *testing.T) {
	saved := func(w *world) {
		w.deployWithLog()
		w.saves("log", 0, api.ScopeVolume)
		w.saves("data", 0, "")
	}
	restore := func(w *world, name string, r api.BackupRequest, warning string) {
		w.t.Helper()
		started, err := volumeapi.Restore(w.ctx, w.Control, name, r)
		w.must(err)
		if !strings.Contains(strings.Join(started.Warnings, "\n"), warning) {
			w.t.Errorf("warnings %q, want %q", started.Warnings, warning)
		}
	}
	untouched := func(w *world, name string) {
		w.t.Helper()
		w.rest()
		if v := w.volume(name); v.Notice != "" || len(v.Former) > 0 {
			w.t.Errorf("volume %s was restored: %+v", name, v)
		}
	}
	refused := func(w *world, r api.BackupRequest, texts ...string) {
		w.t.Helper()
		_, err := volumeapi.Restore(w.ctx, w.Control, "data", r)
		for _, text := range texts {
			if err == nil || !strings.Contains(err.Error(), text) {
				w.t.Errorf("got %v, want %q", err, text)
			}
		}
		untouched(w, "data")
		untouched(w, "log")
	}
	scenarios{
		"a member that is not named": func(w *world) {
			saved(w)
			for _, force := range []bool{false, true} {
				refused(w, api.BackupRequest{Force: force, Snapshot: "b1"},
					`"shoal volume restore --force data log --backup b1"`, `"shoal volume restore --force --only data --backup b1"`)
			}
		},
		"a member that is not named, and would stay on another node": func(w *world) {
			saved(w)
			refused(w, api.BackupRequest{Force: true, Node: "n2"},
				`"shoal volume restore --force data log --node n2"`, `"shoal volume restore --to data-restored data --node n2"`)
			w.must(w.restore("data-restored", api.BackupRequest{Source: "data", Node: "n2"}))
			w.ends("data-restored", false, "backup b1")
			w.runs("db", "n1")
		},
		"names that cannot be restored": func(w *world) {
			saved(w)
			refused(w, api.BackupRequest{With: []string{"log"}}, "add --force")
			refused(w, api.BackupRequest{Force: true, With: []string{"log", "other"}}, "volume other cannot be restored together with data")
			refused(w, api.BackupRequest{Force: true, With: []string{"log"}, Snapshot: "b7"}, `no backup "b7"`)
			refused(w, api.BackupRequest{Force: true, With: []string{"log"}, Source: "other"}, "--to takes the backup of one volume")
		},
		"from one moment, whoever leads": func(w *world) {
			saved(w)
			w.saves("log", 0, api.ScopeVolume)
			restore(w, "data", api.BackupRequest{Force: true, With: []string{"log"}}, "")
			w.lead()
			w.ends("data", false, "volume log is on n1: backup b2")
			w.ends("log", false, "is in volume log.until-")
			w.rest()
			w.restored("n1", "data")
		},
		"after the home was lost, and repeated for the other volume": func(w *world) {
			saved(w)
			w.removeNode("n1")
			restore(w, "log", api.BackupRequest{Force: true, Node: "n2", With: []string{"data"}}, "")
			restore(w, "data", api.BackupRequest{}, "already being restored")
			w.runs("db", "n2")
			restore(w, "data", api.BackupRequest{}, "already restored")
		},
		"an unreadable member changes nothing": func(w *world) {
			saved(w)
			w.locked(func() {
				w.fault = func(_ string, job api.VolumeJob, _ bool) error {
					if job.Kind == api.JobRestore && job.Source == "log" {
						return errors.New("damaged")
					}
					return nil
				}
			})
			restore(w, "data", api.BackupRequest{Force: true, With: []string{"log"}}, "")
			w.ends("data", true, "--only")
			untouched(w, "data")
		},
		"a member that only the backup knows": func(w *world) {
			saved(w)
			w.locked(func() { w.backups["data"][0].Without = []string{"uploads"} })
			restore(w, "data", api.BackupRequest{Force: true, With: []string{"log"}}, "volume uploads is not restored")
		},
		"only one volume": func(w *world) {
			saved(w)
			restore(w, "data", api.BackupRequest{Force: true, BackupPlan: api.BackupPlan{Scope: api.ScopeVolume}}, "")
			w.ends("data", false, "backup b1")
			untouched(w, "log")
		},
		"a backup of one volume": func(w *world) {
			saved(w)
			restore(w, "log", api.BackupRequest{Force: true, Snapshot: "b1"}, "volume data is not restored")
			untouched(w, "data")
		},
		"a volume that another service has taken over": func(w *world) {
			saved(w)
			w.removeService("db")
			w.create("other", mounts("log"))
			w.rest()
			restore(w, "data", api.BackupRequest{Force: true}, "no longer used together")
			untouched(w, "log")
		},
	}.run(t)
}

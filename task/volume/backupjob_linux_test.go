package volume

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// backupGroup has the volumes "data" and "log", and their repositories.
type backupGroup struct {
	*engine
	agent        *Agent
	plan         api.BackupPlan
	confirmPrune bool
}

func newBackupGroup(t *testing.T, dir string) *backupGroup {
	a, e := newAgent(t)
	a.State = func() *api.NodeState { return &api.NodeState{} }
	plan := api.BackupPlan{Target: api.BackupTarget{URL: dir}, Passphrase: secret.New("correct horse"), Verify: true}
	for _, name := range []string{"data", "log"} {
		e.put(name, "rows of "+name)
		createRepositoryOf(t, name, dir, "one", plan.Passphrase)
	}
	return &backupGroup{engine: e, agent: a, plan: plan}
}

func (g *backupGroup) try(own, other api.JobVolume) (api.JobResult, error) {
	job := api.VolumeJob{Kind: api.JobBackup, Volumes: []api.JobVolume{own}, Backup: &g.plan, ClusterID: "one", Pause: true}
	job.ConfirmPrune = g.confirmPrune
	job.With = []api.BackupMember{{Volume: other, Plan: g.plan}}
	return g.agent.Run(g.t.Context(), job, new(atomic.Uint64))
}

func (g *backupGroup) save(own, other string) api.JobResult {
	g.t.Helper()
	r, err := g.try(api.JobVolume{Name: own}, api.JobVolume{Name: other})
	must(g.t, err)
	return r
}

func (g *backupGroup) moments(name string) (all []string) {
	r, err := run(g.t, g.agent, api.VolumeJob{Kind: api.JobListBackup, Backup: &g.plan}, name)
	must(g.t, err)
	for _, s := range r.Snapshots {
		all = append(all, s.Moment)
	}
	return all
}

// keeps checks that both repositories have exactly the snapshots of these jobs.
func (g *backupGroup) keeps(jobs ...api.JobResult) {
	g.t.Helper()
	var want []string
	for _, r := range jobs {
		want = append(want, r.Snapshots[0].Moment)
	}
	for _, name := range []string{"data", "log"} {
		if got := g.moments(name); !slices.Equal(got, want) || slices.Contains(got, "") {
			g.t.Errorf("%s has the moments %q, want %q", name, got, want)
		}
	}
}

func TestBackupsOfAGroupDoNotDisplaceEachOther(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.plan.Keep = 1
	daily := g.save("data", "log")
	g.save("log", "data")
	g.keeps(daily, g.save("log", "data"))
}

func TestHeldBackupKeepsItsGroup(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.plan.Keep = 1
	g.put("log", string(treetest.Bytes(1, 1<<20)))
	large := g.save("data", "log")
	g.put("log", "new")
	g.save("data", "log")
	g.keeps(large, g.save("data", "log"))
}

func TestPruningKeepsWholeMoments(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.plan.Keep = 2
	g.save("data", "log")
	g.keeps(g.save("data", "log"), g.save("data", "log"))
}

func TestConfirmPruneAppliesToTheNamedVolume(t *testing.T) {
	for _, shrunk := range []string{"data", "log"} {
		g := newBackupGroup(t, t.TempDir())
		g.plan.Keep = 1
		g.put(shrunk, string(treetest.Bytes(1, 1<<20)))
		large := g.save("data", "log")
		g.put(shrunk, "new")
		g.keeps(large, g.save("data", "log"))
		g.confirmPrune = true
		if confirmed := g.save("data", "log"); shrunk == "data" {
			g.keeps(confirmed)
		} else {
			g.keeps(large, confirmed)
		}
	}
}

func TestIncompleteBackupsKeepTheLastCompleteMoment(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.plan.Keep = 1
	complete := g.save("data", "log").Snapshots[0].Moment
	check := func(r api.JobResult, err error) {
		t.Helper()
		must(t, err)
		if got := g.moments("data"); len(got) != 2 || got[0] != complete {
			t.Errorf("the moments are %q, want %s and the latest", got, complete)
		}
		if got := r.Snapshots[0].Without; !slices.Equal(got, []string{"log"}) {
			t.Errorf("the backup names %q as missing", got)
		}
	}
	check(g.try(api.JobVolume{Name: "data"}, api.JobVolume{Name: "log", HostPath: filepath.Join(t.TempDir(), "gone")}))
	check(run(t, g.agent, api.VolumeJob{Kind: api.JobBackup, Backup: &g.plan, ClusterID: "one", Without: []string{"log"}}, "data"))
	g.keeps(g.save("data", "log"))
}

func TestBackupsAndTheTrashKeepHostnames(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	log := api.JobVolume{Name: "log", ScheduledTo: []string{"/backups"}}
	log.Hostnames = []api.DataHostname{{Service: "mq", Slot: 1, Hostname: "0123456789ab"}}
	_, err := g.try(api.JobVolume{Name: "data"}, log)
	must(t, err)
	r, err := run(t, g.agent, api.VolumeJob{Kind: api.JobRestore, Backup: &g.plan, Source: "log"}, "copy")
	must(t, err)
	if !slices.Equal(r.Snapshots[0].Hostnames, log.Hostnames) {
		t.Errorf("the backup: %+v", r.Snapshots[0])
	}
	must(t, runOn(t, g.agent, api.VolumeJob{Kind: api.JobDelete}, log))
	if e := trashOf(t, g.agent)[0]; !slices.Equal(e.Hostnames, log.Hostnames) || !slices.Equal(e.ScheduledTo, log.ScheduledTo) {
		t.Errorf("the trash: %+v", e)
	}
}

func TestBackupWithAFailingMember(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	locks := filepath.Join(g.plan.Target.URL, "log/locks")
	must(t, os.RemoveAll(locks), os.WriteFile(locks, nil, 0o600))
	if _, err := g.try(api.JobVolume{Name: "log"}, api.JobVolume{Name: "data"}); err == nil {
		t.Fatal("the backup has succeeded without its own volume")
	}
	g.keeps()
	for _, other := range []string{"log", "missing"} {
		if r := g.save("data", other); r.With[0].Error == "" {
			t.Errorf("%s: %+v", other, r.With)
		}
	}
}

func TestBackupOfAGroupThatIsTooLarge(t *testing.T) {
	g := newBackupGroup(t, treetest.Tmpfs(t, "1500k"))
	g.put("data", string(treetest.Bytes(1, 1<<20)))
	g.put("log", string(treetest.Bytes(2, 1<<20)))
	if r := g.save("data", "log"); !strings.Contains(r.With[0].Error, "no space") {
		t.Errorf("%+v", r.With)
	}
}

func TestBackupOfHostPaths(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	dir := t.TempDir()
	file, link := filepath.Join(dir, "app.db"), filepath.Join(dir, "link")
	must(t, os.WriteFile(file, []byte("rows"), 0o600), os.Symlink(file, link))
	r, err := g.try(api.JobVolume{Name: "data", HostPath: link}, api.JobVolume{Name: "log", HostPath: dir})
	must(t, err)
	if r.Snapshots[0].Files != 1 || r.Snapshots[0].HostPath != link || r.With[0].Snapshot.Files != 2 {
		t.Errorf("%+v", r)
	}
	_, err = run(t, g.agent, api.VolumeJob{Kind: api.JobRestore, Backup: &g.plan, Source: "data"}, "copy")
	must(t, err)
	if text, err := os.ReadFile(filepath.Join(g.data(restorePrefix+"copy"), dataDir, "app.db")); string(text) != "rows" {
		t.Errorf("restored %q: %v", text, err)
	}
	table := "a /srv ext4 rw\nb /srv/my\\040disk xfs rw\nc /srv2 xfs rw\n"
	if got := mountPointsBelow("/srv", table); !slices.Equal(got, []string{"/srv/my disk"}) {
		t.Errorf("mount points: %q", got)
	}
}

func TestBackupOfAnEmptyVolumeFindsTheData(t *testing.T) {
	g := newBackupGroup(t, t.TempDir())
	g.put("data", "")
	g.put("anonymous", "rows")
	g.users["data"] = []task.VolumeUser{{ID: "db"}}
	g.mounts["db"] = []string{"data", "anonymous"}
	if r := g.save("data", "log"); !slices.Equal(r.DataElsewhere, []string{"anonymous"}) {
		t.Errorf("%q", r.DataElsewhere)
	}
}

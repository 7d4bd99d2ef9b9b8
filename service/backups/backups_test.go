package backups

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

func backupAt(t *testing.T, at string, missing ...string) Backup {
	t.Helper()
	saved, err := time.Parse("2006-01-02 15", at)
	if err != nil {
		t.Fatal(err)
	}
	b := Backup{ID: at, Missing: missing}
	b.Header.Saved = saved
	return b
}

func keptIDs(all []Backup, keep api.Retention) (ids []string) {
	for _, b := range selectBackups(all, backuprules.Policy{Keep: keep, Now: all[len(all)-1].At()}).kept {
		ids = append(ids, b.ID)
	}
	return ids
}

func TestRetentionKeepsTheLastBackupOfEachPeriod(t *testing.T) {
	var all []Backup
	for _, at := range []string{"2026-03-30 01", "2026-04-02 01", "2026-04-30 01", "2026-05-09 01", "2026-05-10 01", "2026-05-12 01", "2026-05-12 09"} {
		all = append(all, backupAt(t, at))
	}
	for keep, want := range map[api.Retention][]string{
		{}:                     {"2026-05-12 09"},
		{Last: 2}:              {"2026-05-12 01", "2026-05-12 09"},
		{Daily: 3}:             {"2026-05-09 01", "2026-05-10 01", "2026-05-12 09"},
		{Weekly: 2}:            {"2026-05-10 01", "2026-05-12 09"},
		{Daily: 1, Monthly: 3}: {"2026-03-30 01", "2026-04-30 01", "2026-05-12 09"},
	} {
		if got := keptIDs(all, keep); !slices.Equal(got, want) {
			t.Errorf("%s keeps %q, want %q", keep, got, want)
		}
	}
}

func TestIncompleteBackupsDoNotPushOutCompleteOnes(t *testing.T) {
	all := []Backup{backupAt(t, "2026-05-01 01"), backupAt(t, "2026-05-02 01", "db"), backupAt(t, "2026-05-03 01", "db")}
	if got, want := keptIDs(all, api.Retention{Last: 1}), []string{"2026-05-01 01", "2026-05-03 01"}; !slices.Equal(got, want) {
		t.Errorf("kept %q, want %q", got, want)
	}
}

func TestOvertakenBackupsDoNotPushOutConsistentOnes(t *testing.T) {
	all := []Backup{backupAt(t, "2026-05-01 01"), backupAt(t, "2026-05-02 01"), backupAt(t, "2026-05-03 01")}
	all[1].IsOvertaken, all[2].IsOvertaken = true, true
	if got, want := keptIDs(all, api.Retention{Last: 1}), []string{"2026-05-01 01", "2026-05-03 01"}; !slices.Equal(got, want) {
		t.Errorf("kept %q, want %q", got, want)
	}
	if all[2].canReplace(all[0]) || !all[2].canReplace(all[1]) {
		t.Error("an overtaken backup must replace the overtaken one, and not the consistent one")
	}
}

func TestBackupFromBeforeALossOfDataIsKeptForAWhile(t *testing.T) {
	all := []Backup{backupAt(t, "2026-05-01 01"), backupAt(t, "2026-05-02 01"), backupAt(t, "2026-06-01 01")}
	all[0].Data = []Data{{Name: "db", Size: api.DataSize{Files: 1000, Bytes: 1 << 30}}}
	all[1].Data, all[2].Data = []Data{{Name: "db"}}, []Data{{Name: "db"}}
	if got := keptIDs(all[:2], api.Retention{Last: 1}); len(got) != 2 {
		t.Errorf("a day later, kept %q", got)
	}
	if got := keptIDs(all, api.Retention{Last: 1}); len(got) != 1 {
		t.Errorf("a month later, kept %q", got)
	}
}

func TestGroupWithAFailedMemberKeepsItsEarlierMoment(t *testing.T) {
	last := Backup{Data: []Data{{Name: "db", Snapshot: "1", Group: "a"}, {Name: "log", Snapshot: "1", Group: "a"}, {Name: "other", Snapshot: "1", Group: "b"}}}
	b := Backup{Data: []Data{{Name: "log", Snapshot: "2", Group: "c"}, {Name: "other", Snapshot: "2", Group: "d"}}}
	b.takeEarlier(last, []failure{{"db", "its node is down"}, {"new", "its node is down"}})
	for name, want := range map[string]string{"db": "1", "log": "1", "other": "2", "new": ""} {
		if d, _ := b.data(name); d.Snapshot != want {
			t.Errorf("%s has snapshot %q, want %q", name, d.Snapshot, want)
		}
	}
	if !slices.Equal(b.Absent, []string{"new"}) || len(b.Missing) != 2 {
		t.Errorf("absent: %q, missing: %q", b.Absent, b.Missing)
	}
}

func TestNestedHostPathsAreRestoredTogether(t *testing.T) {
	units := unitsOf([]Data{
		{Name: "inner", Group: "a", HostPath: "/srv/app/db", NodeID: "1"},
		{Name: "volume", Group: "b", NodeID: "2"},
		{Name: "alone", Group: "c", HostPath: "/srv/application"},
		{Name: "outer", Group: "b", HostPath: "/srv/app", NodeID: "2"},
	})
	if len(units) != 2 || len(units[0]) != 1 || len(units[1]) != 3 {
		t.Fatalf("units: %+v", units)
	}
	if checkOverlaps(units[1]) == nil {
		t.Error("the paths of two nodes were accepted for one")
	}
}

func TestServicesStartAfterTheirDependencies(t *testing.T) {
	after := func(name string) []api.Dependency { return []api.Dependency{{Service: name}} }
	services := map[string]*starting{
		"db":      {id: "db", main: "db"},
		"web":     {id: "web", main: "web"},
		"sidecar": {id: "sidecar", main: "web", after: after("db")},
		"a":       {id: "a", main: "a", after: after("b")},
		"b":       {id: "b", main: "b", after: after("a")},
	}
	start := func(isIdle bool, want ...string) {
		t.Helper()
		var got []string
		for _, s := range nextToStart(services, isIdle) {
			s.since, got = time.Now(), append(got, s.id)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%q start, want %q", got, want)
		}
	}
	start(true, "db")
	start(false)
	services["db"].serves = true
	start(true, "sidecar", "web")
	start(true, "a", "b")
}

func TestCopyWritesNothingOfTheOriginal(t *testing.T) {
	own := map[string]string{api.StackLabel: "shop"}
	nfs := &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"type": "nfs", "device": ":/srv"}}}
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_db", Labels: own}}
	spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "shop_default"}, {Target: "shared", Aliases: []string{"db"}}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Env:     []string{"PASSWORD=secret://shop_password"},
		Secrets: []*swarm.SecretReference{{SecretName: "shop_password"}, {SecretName: "external"}},
		Mounts: []mount.Mount{
			{Type: mount.TypeVolume, Source: "shop_data"},
			{Type: mount.TypeVolume, Source: "data"},
			{Type: mount.TypeVolume, Source: "{{.Service.Name}}-{{.Task.Slot}}"},
			{Type: mount.TypeVolume, Source: "shop_nfs", VolumeOptions: nfs},
			{Type: mount.TypeBind, Source: "/srv/shop/uploads"},
			{Type: mount.TypeBind, Source: "/mnt/share"},
		},
	}
	p := &stackPlan{
		stack:    "shop",
		services: []releases.Service{{Name: "shop_db", Spec: spec}},
		networks: []network.CreateRequest{{Name: "shop_default", CreateOptions: network.CreateOptions{Driver: "overlay", Labels: own}}},
		files:    []plannedFile{{api.KindSecret, swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "shop_password", Labels: own}}}},
		data:     []plannedData{{saved: Data{Name: "shop_srv", HostPath: "/srv/shop"}, name: "shop_srv", hostPath: "/srv/shop"}},
	}
	if err := p.makeCopy("test", nil); err != nil {
		t.Fatal(err)
	}
	task := p.services[0].Spec.TaskTemplate
	var got []string
	for _, m := range task.ContainerSpec.Mounts {
		switch {
		case m.Type == mount.TypeBind && !m.ReadOnly, m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil:
			t.Errorf("the copy can write to %s", m.Source)
		case m.Type == mount.TypeVolume:
			got = append(got, strings.TrimSuffix(m.Source+":"+m.VolumeOptions.Subpath, ":"))
		}
	}
	got = append(got, task.ContainerSpec.Env[0], task.ContainerSpec.Secrets[0].SecretName, task.ContainerSpec.Secrets[1].SecretName)
	for _, a := range task.Networks {
		got = append(got, a.Target+"="+strings.Join(a.Aliases, ","))
	}
	want := []string{
		"test_data", "test_-data", "test_db-{{.Task.Slot}}", "test_nfs", "test_srv:uploads",
		"PASSWORD=secret://test_password", "test_password", "external", "test_default=shop_db",
	}
	if !slices.Equal(got, want) || p.data[0].hostPath != "" || own[api.StackLabel] != "shop" {
		t.Errorf("the copy has %q and the data %+v, want %q", got, p.data, want)
	}
}

func TestRestorePlanHasTheMomentOfTheData(t *testing.T) {
	var b Backup
	b.Header.Saved = time.Now()
	paused := b.At().Add(-time.Hour)
	b.Data = []Data{{Name: "shop_data", At: paused}}
	if got := clusterPlan(b).Volumes[0].At; !got.Equal(paused) {
		t.Errorf("the data is of %s, want %s", got, paused)
	}
}

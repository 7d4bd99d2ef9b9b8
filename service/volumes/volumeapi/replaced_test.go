package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	orchestration "github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// shopMount puts a service into the stack shop, with one mount.
func shopMount(kind mount.Type, source, target string) option {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.StackLabel: "shop"}
		m := mount.Mount{Type: kind, Source: source, Target: target}
		switch kind {
		case mount.TypeVolume:
			m.VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "shop"}}
		case mount.TypeBind:
			m.BindOptions = &mount.BindOptions{CreateMountpoint: true}
		}
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{m}
	}
}

func TestReplacedDataIsAQuestion(t *testing.T) {
	volume := func(name string) option { return shopMount(mount.TypeVolume, name, "/db/data") }
	bind := func(path string) option { return shopMount(mount.TypeBind, path, "/db/data") }
	anonymous := func(name string) option {
		return func(s *swarm.ServiceSpec) {
			volume(name)(s)
			s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.Labels[api.AnonymousVolumeLabel] = "true"
		}
	}
	for name, c := range map[string]struct {
		old, next option
		empty     string
		asks      bool
	}{
		"renamed":           {old: volume("a"), next: volume("b"), asks: true},
		"to a host path":    {old: volume("a"), next: bind("/srv/b"), asks: true},
		"to anonymous":      {old: volume("a"), next: volume(""), asks: true},
		"to tmpfs":          {old: volume("a"), next: shopMount(mount.TypeTmpfs, "", "/db/data"), asks: true},
		"to the parent":     {old: volume("a"), next: shopMount(mount.TypeVolume, "b", "/db"), asks: true},
		"per slot":          {old: volume("a"), next: volume("a{{.Task.Slot}}"), asks: true},
		"another host path": {old: bind("/srv/full"), next: bind("/srv/b"), asks: true},
		"from a host path":  {old: bind("/srv/full"), next: volume("b"), asks: true},
		"unchanged":         {old: volume("a"), next: volume("a")},
		"old is empty":      {old: volume("a"), next: volume("b"), empty: "a"},
		"new has data":      {old: volume("a"), next: bind("/srv/full")},
		"volume has data":   {old: volume("a"), next: volume("full")},
		"back to anonymous": {old: volume("a"), next: anonymous("full"), asks: true},
		"renewal undone":    {old: anonymous("a"), next: anonymous("full")},
		"mistyped target":   {old: volume("a"), next: shopMount(mount.TypeVolume, "a", "/dta"), asks: true},
		"empty and moved":   {old: volume("a"), next: shopMount(mount.TypeVolume, "a", "/dta"), empty: "a"},
		"parent host path":  {old: bind("/srv/full"), next: shopMount(mount.TypeBind, "/srv", "/db"), asks: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.Create(controltest.Spec("shop_db", c.old))
			w.follow()
			w.answers["node1"].Volumes["/srv/full"] = api.VolumeFacts{Exists: true, HasData: true}
			w.answers["node1"].Volumes["full"] = api.VolumeFacts{Exists: true, HasData: true}
			w.answers["node1"].Volumes[c.empty] = api.VolumeFacts{Exists: true}
			check := func(id, service, former string) {
				t.Helper()
				got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: id, Spec: controltest.Spec(service, c.next)}})
				if err != nil || got[0].Refused != "" {
					t.Fatal(got, err)
				}
				if q := got[0].Questions; (len(q) == 1) != c.asks || c.asks && q[0].FormerService != former {
					t.Errorf("questions: %+v", q)
				}
			}
			check(s.ID, "shop_db", "")
			if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
				t.Fatal(err)
			}
			w.follow()
			check("", "shop_db", "")
			check("", "shop_postgres", "shop_db")
		})
	}
}

func TestRenewingAnAnonymousVolumeIsNoQuestion(t *testing.T) {
	generation := func(suffix string) option {
		return func(s *swarm.ServiceSpec) {
			shopMount(mount.TypeVolume, api.AnonymousVolumeName("shop_db", "/data", suffix), "/data")(s)
			s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.Labels[api.AnonymousVolumeLabel] = "true"
		}
	}
	w := newWorld(t)
	s := w.Create(controltest.Spec("shop_db", generation("1")))
	w.follow()
	if got := w.questions(t, s.ID, generation("abcdef-1")); len(got) > 0 {
		t.Errorf("questions: %q", got)
	}
	wantLine(t, "another volume", w.questions(t, s.ID, shopMount(mount.TypeVolume, "b", "/data")), "instead of the volume shop_db-data")
}

func TestAVolumeThatMovesOverAnotherDoesNotHideItsData(t *testing.T) {
	nested := func(s *swarm.ServiceSpec) {
		shopMount(mount.TypeVolume, "inner", "/pg/data")(s)
		inner := s.TaskTemplate.ContainerSpec.Mounts
		shopMount(mount.TypeVolume, "outer", "/pg")(s)
		s.TaskTemplate.ContainerSpec.Mounts = append(s.TaskTemplate.ContainerSpec.Mounts, inner...)
	}
	w := newWorld(t)
	s := w.Create(controltest.Spec("shop_db", nested))
	w.follow()
	got := w.questions(t, s.ID, shopMount(mount.TypeVolume, "outer", "/pg/data"))
	if !strings.Contains(strings.Join(got, "\n"), "it mounts the volume outer instead of the volume inner") {
		t.Errorf("questions: %q", got)
	}
}

func TestDeletedMountIsAQuestion(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "a", "/data")
	s := w.Create(controltest.Spec("shop_db", data))
	w.follow()
	wantLine(t, "an update", w.questions(t, s.ID, data, unmounted), "no longer mounts the volume a")
	if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
		t.Fatal(err)
	}
	wantLine(t, "after the removal", w.questions(t, "", data, unmounted), "no longer mounts the volume a")
	recorded := w.volume("a")
	for name, change := range map[string]func(*api.Volume){
		"dropped earlier": func(v *api.Volume) { v.LastMounts = []api.LastMount{{Service: "shop_db"}} },
		"another service": func(v *api.Volume) { v.LastMounts = []api.LastMount{{Service: "shop_web", Target: "/data"}} },
		"an image's VOLUME": func(v *api.Volume) {
			v.Labels = map[string]string{api.StackLabel: "shop", api.ImageVolumeLabel: "true"}
		},
	} {
		w.editVolume("a", func(v *api.Volume) {
			v.Labels, v.LastMounts = recorded.Labels, recorded.LastMounts
			change(v)
		})
		if got := w.questions(t, "", shopMount(mount.TypeVolume, "b", "/cache")); got != nil {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestHidingWrittenFilesIsAQuestion(t *testing.T) {
	w := newWorld(t)
	withFiles := func(flags string) *api.Service {
		s := &api.Service{Spec: controltest.Spec("shop_db")}
		s.Spec.Labels = map[string]string{api.StackLabel: "shop", api.ProjectFilesLabel: `[{"Source":"./conf","Target":"/data"` + flags + `}]`}
		return s
	}
	ask := func(flags string) []api.Question {
		return volumeapi.ReplacedData(t.Context(), w.Control, w.View(), []orchestration.PlannedChange{{Old: withFiles(""), Next: withFiles(flags)}})[0]
	}
	const readOnly, readOnlyForAll = `,"ReadOnly":true`, `,"ReadOnly":true,"Unwritten":true`
	if got := ask(readOnlyForAll); got != nil {
		t.Errorf("nothing was written: %+v", got)
	}
	name := api.ProjectFilesName("shop", api.ProjectMount{Source: "./conf"})
	w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: name, Type: api.DataProjectFiles, Home: "node1"})
	if got := ask(readOnly); got != nil {
		t.Errorf("another service still writes: %+v", got)
	}
	if got := ask(readOnlyForAll); len(got) != 1 || !strings.Contains(got[0].Text, `remove ":ro"`) {
		t.Errorf("written files: %+v", got)
	}
}

func TestFormerDataIsNotAttributedToANewService(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "a", "/data")
	w.Create(controltest.Spec("shop_old", data))
	w.follow()
	unrelated := shopMount(mount.TypeVolume, "b", "/data")
	if got := w.questions(t, "", unrelated); len(got) != 1 || strings.Contains(got[0], "shop_db") {
		t.Errorf("data that is left behind: %q", got)
	}
	requests := []api.PreviewRequest{{Spec: controltest.Spec("shop_db", unrelated)}, {Spec: controltest.Spec("shop_renamed", data)}}
	if got, err := serviceapi.Preview(t.Context(), w.Control, requests); err != nil || got[0].Questions != nil {
		t.Errorf("data that is taken over: %+v, %v", got, err)
	}
}

func TestImportNeedsANewVolume(t *testing.T) {
	w := newWorld(t)
	w.answers["node3"].Volumes["shop_full"] = api.VolumeFacts{Exists: true, HasData: true}
	options := api.VolumeImport{Nodes: []string{"n3", "n2"}, Constraints: []string{"node.hostname!=n3"}}
	node, err := volumeapi.BeginImport(t.Context(), w.Control, "shop_new", options)
	if node != "node2" || w.volume("shop_new") != nil {
		t.Fatalf("got node %q and the record %v: %v", node, w.volume("shop_new"), err)
	}
	if err := volumeapi.FinishImport(t.Context(), w.Control, "shop_new", node, options); err != nil || w.volume("shop_new").Home != node {
		t.Fatal(w.volume("shop_new"), err)
	}
	for name, o := range map[string]api.VolumeImport{
		"shop_new":     {},
		"shop_full":    {},
		"/srv":         {},
		"shop_large":   {Bytes: 2000},
		"shop_nowhere": {Constraints: []string{"node.hostname==n9"}},
	} {
		if _, err := volumeapi.BeginImport(t.Context(), w.Control, name, o); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestImportStaysWithinTheCallersStack(t *testing.T) {
	shop := twoStacks(t).LimitedTo("shop")
	for _, name := range []string{"shop_new", "blog_new", "new"} {
		for _, stack := range []string{"shop", "blog", ""} {
			_, err := volumeapi.BeginImport(t.Context(), shop, name, api.VolumeImport{Labels: map[string]string{api.StackLabel: stack}})
			if (err == nil) != (name == "shop_new" && stack == "shop") {
				t.Errorf("volume %s in stack %q: %v", name, stack, err)
			}
		}
	}
}

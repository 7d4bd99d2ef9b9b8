package volumeapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control/controltest"
	"shoal/service/serviceapi"
	"shoal/service/volumeapi"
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
		"unrelated path":    {old: volume("a"), next: shopMount(mount.TypeVolume, "b", "/cache")},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.Create(controltest.Spec("shop_db", c.old))
			w.follow()
			w.answers["node1"].Volumes["/srv/full"] = api.VolumeFacts{Exists: true, HasData: true}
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

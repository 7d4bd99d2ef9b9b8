package volumeapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// TestIgnoredVolumeLabelsAreWarnings covers invalid labels that a stored service may have.
func TestIgnoredVolumeLabelsAreWarnings(t *testing.T) {
	for _, labels := range [][]string{
		{"shoal.team=x", "shoal.owner=y"}, {"shoal.copies=two"}, {"shoal.home=/srv"}, {"shoal.stopped=true"},
	} {
		w := newWorld(t)
		warnings := volumeapi.Warnings(w.View(), w.Create(controltest.Spec("db", mounts("data", labels...))))
		for _, label := range labels {
			if want := "volume data has a label that shoal ignores: label " + label; !strings.Contains(strings.Join(warnings, "\n"), want) {
				t.Errorf("the warnings %q do not have %q", warnings, want)
			}
		}
	}
}

func TestAServiceWithAMistypedVolumeLabelIsRefused(t *testing.T) {
	w := newWorld(t)
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db", mounts("data", "shoal.copys=2")), "")
	if api.ReasonOf(err).Code != api.ReasonUnanswered || !strings.Contains(err.Error(), "shoal.copys") {
		t.Errorf("got %v", err)
	}
}

func TestOnlyANewIgnoredLabelIsAQuestion(t *testing.T) {
	w := newWorld(t)
	questions := func(id string, spec swarm.ServiceSpec) []api.Question {
		previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: id, Spec: spec}})
		if err != nil || previews[0].Refused != "" {
			t.Fatal(err, previews)
		}
		return previews[0].Questions
	}
	typo := controltest.Spec("db", mounts("data", "shoal.copys=2"))
	if got := questions("", typo); len(got) != 1 || !strings.Contains(got[0].Text, "shoal.copys=2") {
		t.Errorf("a typo has the questions %v", got)
	}
	if got := questions("", controltest.Spec("db", mounts("data", "shoal.copies=2"))); len(got) > 0 {
		t.Errorf("a valid label has the questions %v", got)
	}
	if got := questions(w.Create(typo).ID, typo); len(got) > 0 {
		t.Errorf("an unchanged service has the questions %v", got)
	}
	perNode := controltest.Spec("cache", mounts("cache", "shoal.team=x"), replicas(3))
	if got := questions(w.Create(perNode).ID, perNode); len(got) > 0 {
		t.Errorf("an unchanged service without a home node has the questions %v", got)
	}
}

// homes returns the sources of a service's mounts that have a home node, or are about to get one.
func (w *world) homes(s *api.Service) (sources []string) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		if orchestrator.HasHome(w.View(), s, m, w.volume(m.Name)) {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

func TestWhichVolumesGetHomes(t *testing.T) {
	oldCluster := func(w *world) { w.editCluster(func(c *api.Cluster) { c.VolumeHomes = false }) }
	says := func(value string) func(*world) {
		return func(w *world) {
			w.editCluster(func(c *api.Cluster) {
				c.VolumeHomes, c.Spec.Labels = value == "false", map[string]string{api.VolumeHomesLabel: value}
			})
		}
	}
	perNode := func(w *world) { w.Create(controltest.Spec("cache", mounts("data"), replicas(3))) }
	data, asks := mounts("data"), mounts("data", "shoal.home=true")
	readOnly := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true }
	nfs := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.DriverConfig = &mount.Driver{Options: map[string]string{"type": "nfs"}}
	}
	global := func(s *swarm.ServiceSpec) { s.Mode.Global = &swarm.GlobalService{} }
	job := func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} }
	for name, c := range map[string]struct {
		cluster func(*world)
		spec    []option
		home    bool
		refusal string
	}{
		"one replica":              {spec: []option{data}, home: true},
		"no replica":               {spec: []option{data, replicas(0)}, home: true},
		"replicas":                 {spec: []option{data, replicas(2)}},
		"replicas that ask":        {spec: []option{asks, replicas(2)}, home: true},
		"one for each slot":        {spec: []option{mounts("data{{.Task.Slot}}"), replicas(2)}, home: true},
		"read only":                {spec: []option{data, readOnly}},
		"refused":                  {spec: []option{mounts("data", "shoal.home=false")}},
		"job":                      {spec: []option{data, job}},
		"job that asks":            {spec: []option{asks, job}, home: true},
		"global":                   {spec: []option{data, global}},
		"global that asks":         {spec: []option{asks, global}, refusal: "because the service is global"},
		"share":                    {spec: []option{data, nfs}},
		"share that asks":          {spec: []option{asks, nfs}, refusal: "because the volume's driver determines where its data is stored"},
		"per task that asks":       {spec: []option{mounts("{{.Task.ID}}", "shoal.copies=2")}, refusal: "depends on the node or the task"},
		"bad label":                {spec: []option{mounts("data", "shoal.copies=two")}, home: true},
		"bad limit":                {spec: []option{mounts("data", "shoal.copies.limit=x"), replicas(2)}},
		"unknown label, and asks":  {spec: []option{mounts("data", "shoal.team=x", "shoal.copies=2"), replicas(2)}, home: true},
		"days":                     {spec: []option{mounts("data", "shoal.copies.every=1d"), replicas(2)}, home: true},
		"old cluster":              {cluster: oldCluster, spec: []option{data}},
		"old cluster, with copies": {cluster: oldCluster, spec: []option{mounts("data", "shoal.copies=2")}, home: true},
		"old cluster that asks":    {cluster: says("true"), spec: []option{data}, home: true},
		"new cluster that refuses": {cluster: says("false"), spec: []option{data}},
		"used per node":            {cluster: perNode, spec: []option{data}},
		"used per node, asked":     {cluster: perNode, spec: []option{asks}, refusal: "each replica of service cache uses the volume on its own node"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			if c.cluster != nil {
				c.cluster(w)
			}
			var id string
			err := controltest.Confirming(t.Context(), func(ctx context.Context) (err error) { // Invalid labels are questions.
				id, err = serviceapi.Create(ctx, w.Control, controltest.Spec("db", c.spec...), "")
				return err
			})
			if got := controltest.ErrorText(err); (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
				t.Fatalf("error %q, want %q", got, c.refusal)
			}
			if err == nil && c.home != (len(w.homes(w.Service(id))) > 0) {
				t.Errorf("homes: %q", w.homes(w.Service(id)))
			}
		})
	}
}

func TestHomesInUpdates(t *testing.T) {
	w := newWorld(t)
	w.editCluster(func(c *api.Cluster) { c.VolumeHomes = false })
	s := api.Clone(w.Create(controltest.Spec("db", mounts("old"))))
	s.Spec = specs.Copy(s.Spec)
	unmounted(&s.Spec)
	mounts("old", "shoal.of-mine=1")(&s.Spec) // an earlier shoal release accepted this unknown label
	w.Put(s)
	w.editCluster(func(c *api.Cluster) { c.VolumeHomes = true })
	for i, step := range []struct {
		change []option
		want   []string
	}{
		{[]option{controltest.Image("other")}, nil},
		{[]option{mounts("new")}, []string{"new"}},
		{[]option{replicas(3)}, []string{"new"}},
		{[]option{unmounted, mounts("old", "shoal.home=true"), mounts("new", "shoal.home=false")}, []string{"old"}},
		{[]option{unmounted, mounts("old")}, []string{"old"}},
		{[]option{unmounted}, nil},
	} {
		s = w.Change(s.ID, func(s *swarm.ServiceSpec) {
			for _, change := range step.change {
				change(s)
			}
		})
		if !slices.Equal(w.homes(s), step.want) {
			t.Fatalf("step %d: homes %q, want %q", i, w.homes(s), step.want)
		}
	}
}

func TestReplicasAreNotAdvisedToLeaveTheDataOfAnotherService(t *testing.T) {
	for name, web := range map[string][]option{
		"they read":  {mounts("data"), onlyReads, replicas(2)},
		"they write": {mounts("data"), replicas(2)},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Create(controltest.Spec("db", mounts("data")))
			w.follow()
			got := volumeapi.Warnings(w.View(), w.Create(controltest.Spec("web", web...)))
			if len(got) == 0 || !strings.Contains(got[0], "shoal.home=true") || strings.Contains(got[0], "shoal.home=false") {
				t.Errorf("the warnings are %q", got)
			}
		})
	}
}

func TestWarnings(t *testing.T) {
	w := newWorld(t)
	db := w.Create(controltest.Spec("db", mounts("data")))
	if got := volumeapi.Warnings(w.View(), db); got != nil {
		t.Errorf("alone: %q", got)
	}
	w.follow()
	got := volumeapi.Warnings(w.View(), w.Create(controltest.Spec("web", mounts("data"), replicas(2))))
	if len(got) != 3 || !strings.Contains(got[0], "all replicas run on that node") || !strings.Contains(got[1], "also written by service db") {
		t.Errorf("shared: %q", got)
	}
	wantLine(t, "shared", got, "2 replicas write to the volume data")
}

package compose

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

func TestGroupData(t *testing.T) {
	const file = `
services:
  a: {image: x, volumes: ["one:/one", "/etc/localtime:/etc/localtime", "/srv/fonts:/fonts:ro"]}
  b: {image: x, volumes: ["/srv/media/:/media"]}
  link: {image: x, volumes: ["one:/one:ro", "/srv/media/films:/films:ro"], deploy: {placement: {constraints: [node.role==worker]}}}
  neighbor: {image: x, volumes: ["/srv/media2:/media", "/etc/localtime:/etc/localtime", "/srv/fonts:/fonts:ro"]}
  cache: {image: x, volumes: ["/srv/media:/media"], labels: {shoal.no-home: /media}}
  metrics: {image: x, volumes: ["/:/host:ro"]}
  bound: {image: x, volumes: ["bound:/data"]}
  reader: {image: x, volumes: ["/srv/bound:/data:ro"]}
volumes:
  one: {name: one}
  bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}
`
	const chain = "one /srv/media node.role==worker"
	for semantics, want := range map[Semantics]map[string]string{
		ComposeSemantics: {"a": chain, "b": chain, "link": chain, "bound": "/srv/bound", "reader": "/srv/bound"},
		// In a stack file, only deploy.labels are labels of the service.
		SwarmSemantics: {"a": chain, "b": chain, "link": chain, "cache": chain, "bound": "/srv/bound", "reader": "/srv/bound"},
	} {
		stack, err := convertAs(t, semantics, file)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range stack.Services {
			group := writers.GroupOf(&api.Service{Spec: s.Spec}, stack.Volumes)
			var words []string
			for _, data := range group.Data {
				words = append(words, cmp.Or(data.HostPath, data.Name))
			}
			if got := strings.Join(append(words, group.Constraints...), " "); got != want[s.Key] {
				t.Errorf("the group of %s is %q, want %q", s.Key, got, want[s.Key])
			}
			if got := api.HasProjectHostPaths(&s.Spec); got != (semantics == ComposeSemantics) {
				t.Errorf("with semantics %v, HasProjectHostPaths of %s is %t", semantics, s.Key, got)
			}
		}
	}
}

func TestDeclaredVolumes(t *testing.T) {
	const (
		writer  = "{image: x, volumes: ['data:/data']}"
		reader  = "{image: x, volumes: ['data:/data:ro']}"
		readers = "{image: x, volumes: ['data:/data:ro'], deploy: {replicas: 2%s}}"
	)
	placed := func(placement string) string { return fmt.Sprintf(readers, ", placement: {"+placement+"}") }
	for name, tt := range map[string]struct {
		one, other          string
		isDeclared, hasHome bool
	}{
		"a reader":                  {writer, reader, true, true},
		"several readers":           {writer, placed(""), true, true},
		"readers with a constraint": {writer, placed("constraints: [node.role==worker]"), true, true},
		"readers that prefer zones": {writer, placed("preferences: [{spread: node.labels.zone}]"), true, true},
		"readers that fit one node": {writer, placed("max_replicas_per_node: 2"), true, true},
		"one reader for each node":  {writer, placed("max_replicas_per_node: 1"), true, false},
		"no writer":                 {reader, placed(""), false, false},
	} {
		for _, semantics := range []Semantics{ComposeSemantics, SwarmSemantics} {
			for _, layout := range []string{"{a: %s, z: %s}", "{z: %s, a: %s}"} {
				file := "services: " + fmt.Sprintf(layout, tt.one, tt.other) + "\nvolumes: {data: {name: data}}"
				stack, err := convertAs(t, semantics, file)
				if err != nil {
					t.Fatal(err)
				}
				got := stack.Volumes
				if (len(got) == 1) != tt.isDeclared || tt.isDeclared && (got[0].Name != "data" || got[0].HasHome != tt.hasHome) {
					t.Errorf("%s, with semantics %v and the services %s: the volumes are %+v", name, semantics, layout, got)
				}
			}
		}
	}
}

func TestConflictingVolumeLabelsAreDescribed(t *testing.T) {
	const file = `
services: {a: {image: x, volumes: ["one:/data"]}, z: {image: x, volumes: ["two:/data"]}}
volumes: {one: {name: data, labels: {shoal.trash: 1d}}, two: {name: data, labels: {shoal.trash: 2d}}}
`
	stack, err := convertAs(t, ComposeSemantics, file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"shoal.trash=1d in service", "_a, and shoal.trash=2d in service", "_z: "} {
		if got := stack.LabelConflicts["data"]; !strings.Contains(got, want) {
			t.Errorf("the conflict is %q, want %q", got, want)
		}
	}
}

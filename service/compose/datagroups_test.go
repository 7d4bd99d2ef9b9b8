package compose

import (
	"cmp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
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
		SwarmSemantics:   {},
	} {
		stack, err := convertAs(t, semantics, file)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range stack.Services {
			group := api.DataGroupOf(s.Spec.Labels)
			var words []string
			for _, data := range group.Data {
				words = append(words, cmp.Or(data.HostPath, data.Name))
			}
			if got := strings.Join(append(words, group.Constraints...), " "); got != want[s.Key] {
				t.Errorf("the group of %s is %q, want %q", s.Key, got, want[s.Key])
			}
			if got := api.KeepsHostPaths(&s.Spec); got != (semantics == ComposeSemantics) {
				t.Errorf("with semantics %v, KeepsHostPaths of %s is %t", semantics, s.Key, got)
			}
		}
	}
}

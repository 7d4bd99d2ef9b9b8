package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestOnlyNewLabelConflictsAreRefused(t *testing.T) {
	file := func(image, trash string) string {
		return fmt.Sprintf(`
services: {a: {image: %s, volumes: ["one:/data"]}, z: {image: x, volumes: ["two:/data"]}}
volumes: {one: {name: data, labels: {shoal.trash: 1d}}, two: {name: data, labels: {shoal.trash: %s}}}`, image, trash)
	}
	for name, c := range map[string]struct {
		deployed, next string
		isRefused      bool
	}{
		"new project":   {"services: {other: {image: x}}", file("x", "2d"), true},
		"new conflict":  {file("x", "1d"), file("x", "2d"), true},
		"another value": {file("x", "2d"), file("x", "3d"), true},
		"unchanged":     {file("x", "2d"), file("x", "2d"), false},
		"another image": {file("x", "2d"), file("y", "2d"), false},
		"fixed":         {file("x", "2d"), file("x", "1d"), false},
	} {
		p := plannerFor(t, fakeCluster{}, c.next)
		for _, s := range loadProject(t, c.deployed).Services {
			p.had[s.Spec.Name] = swarm.Service{ID: s.Key, Spec: s.Spec}
		}
		p.refuseLabelConflicts()
		got := p.result.Refusals
		isRefused := len(got) == 1 && strings.Contains(got[0].Text, "volume data has conflicting labels: shoal.trash=1d in service shop_a")
		if isRefused != c.isRefused || !isRefused && len(got) > 0 {
			t.Errorf("%s: the refusals are %v", name, got)
		}
	}
}

package rolledback

import (
	"fmt"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestAfterChange(t *testing.T) {
	pinned := func(n int) string { return fmt.Sprintf("app:1@sha256:%064d", n+1) }
	spec := func(image string) *swarm.ServiceSpec {
		return &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	var full []string
	for n := range maxImages + 1 {
		full = append(full, pinned(100+n))
	}
	good, broken := pinned(1), pinned(2)
	for name, test := range map[string]struct {
		before     []string
		old, next  string
		isRollback bool
		want       []string
	}{
		"update":                 {nil, good, broken, false, nil},
		"rollback":               {nil, "docker.io/library/" + broken, good, true, []string{broken}},
		"same image":             {nil, good, good, true, nil},
		"no digest":              {nil, "app:2", good, true, nil},
		"given again":            {[]string{broken}, good, broken, false, nil},
		"rollback of a rollback": {[]string{broken}, good, broken, true, nil},
		"full list":              {full[:maxImages], full[maxImages], good, true, full[1:]},
	} {
		if got := AfterChange(test.before, spec(test.old), spec(test.next), test.isRollback); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

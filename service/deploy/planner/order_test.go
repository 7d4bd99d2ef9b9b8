package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

// TestMissingFiles checks that the error for a missing secret or config includes the command that creates the
// secret or config.
func TestMissingFiles(t *testing.T) {
	var s compose.Service
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Secrets: []*swarm.SecretReference{{SecretName: "db_password"}, {SecretName: "there"}},
		Configs: []*swarm.ConfigReference{{ConfigName: "site"}},
	}
	check := func(cluster fakeCluster) error {
		p := cluster.plannerOf(t, &compose.Stack{Services: []compose.Service{s}})
		p.result.IDs.Secrets["there"] = "id"
		p.externalFiles()
		return p.result.Refused()
	}
	err := check(fakeCluster{})
	want := `secret "db_password" is declared as external, but could not be found (create it with "shoal secret create db_password FILE")
config "site" is declared as external, but could not be found (create it with "shoal config create site FILE")`
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	err = check(fakeCluster{State: State{IsLimited: true}})
	if err == nil || !strings.Contains(err.Error(), `"--allow secret:db_password"`) {
		t.Errorf("a limited token gets %v", err)
	}
}

// TestPassRoom checks that services which are being scaled down are deployed first, unless a dependency
// requires a different order.
func TestPassRoom(t *testing.T) {
	sized := func(name string, replicas uint64, after ...string) compose.Service {
		s := compose.Service{Key: name}
		s.Spec.Name = name
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		for _, key := range after {
			s.After = append(s.After, compose.Dependency{Key: key, Condition: compose.Started})
		}
		return s
	}
	for _, c := range []struct {
		services []compose.Service
		want     []string
	}{
		{[]compose.Service{sized("grows", 5), sized("new", 1), sized("same", 3), sized("shrinks", 1)}, []string{"shrinks", "grows", "new", "same"}},
		{[]compose.Service{sized("grows", 5), sized("shrinks", 1, "grows")}, []string{"grows", "shrinks"}},
	} {
		d := &planner{stack: &compose.Stack{Services: c.services}, result: &Plan{}, had: map[string]swarm.Service{}}
		for _, name := range []string{"grows", "same", "shrinks"} {
			d.had[name] = swarm.Service{Spec: sized(name, 3).Spec}
		}
		order, err := d.order(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range order {
			got = append(got, s.Key)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

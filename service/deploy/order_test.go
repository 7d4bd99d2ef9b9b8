package deploy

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
	d := &planner{deployment: &deployment{stack: &compose.Stack{Services: []compose.Service{s}}}}
	err := d.externalFiles(map[string]string{"there": "id"}, map[string]string{}, func() bool { return false })
	want := `secret "db_password" is declared as external, but could not be found (create it with "shoal secret create db_password FILE")
config "site" is declared as external, but could not be found (create it with "shoal config create site FILE")`
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	err = d.externalFiles(nil, nil, func() bool { return true })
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
		d := &planner{deployment: &deployment{stack: &compose.Stack{Services: c.services}}, had: map[string]swarm.Service{}}
		for _, name := range []string{"grows", "same", "shrinks"} {
			d.had[name] = swarm.Service{Spec: sized(name, 3).Spec}
		}
		order, err := d.order()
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

func TestWriterIsDeployedBeforeItsReaders(t *testing.T) {
	const (
		reader   = "api: {image: x, volumes: ['data:/data:ro']}, "
		readers  = reader + "cron: {image: x, volumes: ['data:/data:ro']}, "
		replicas = "api: {image: x, volumes: ['data:/data:ro'], scale: 2}, "
		writer   = "db: {image: x, volumes: ['data:/data']}"
	)
	placed := func(field string) string { return strings.Replace(replicas, "scale: 2", "scale: 2, "+field, 1) }
	plannerOf := func(services string) *planner {
		return plannerFor(t, cannedLeader{}, "{services: {"+services+"}, volumes: {data: {}, own: {}}}")
	}
	for name, tt := range map[string]struct {
		services, deployed string
		isSwarmStack       bool
		want               string
	}{
		"two readers":                       {services: readers + writer, want: "db api cron"},
		"a reader with two replicas":        {services: replicas + writer, want: "db api"},
		"one reader":                        {services: reader + writer, want: "db api"},
		"a new volume of deployed services": {services: replicas + writer, deployed: "api: {image: x}, db: {image: x}", want: "db api"},
		"a deployed writer":                 {services: readers + writer, deployed: writer, want: "api cron db"},
		"a Swarm stack":                     {services: readers + writer, isSwarmStack: true, want: "api cron db"},
		"one replica for each node":         {services: placed("deploy: {placement: {max_replicas_per_node: 1}}") + writer, want: "api db"},
		"replicas with a constraint":        {services: placed("deploy: {placement: {constraints: [node.role==worker]}}") + writer, want: "api db"},
		"replicas on the host network":      {services: placed("network_mode: host") + writer, want: "api db"},
		"replicas with a host port":         {services: placed("ports: [{target: 80, published: 80, mode: host}]") + writer, want: "api db"},
		"a reader that writes another volume": {
			services: "api: {image: x, volumes: ['data:/data:ro', 'own:/own']}, " + writer, want: "api db",
		},
		"replicas that write another volume": {
			services: "api: {image: x, volumes: ['data:/data:ro', 'own:/own'], scale: 2}, " + writer, want: "db api",
		},
		"one reader with a constraint": {
			services: "api: {image: x, volumes: ['data:/data:ro'], deploy: {placement: {constraints: [node.role==worker]}}}, " + writer,
			want:     "db api",
		},
		"a writer that depends on a reader": {
			services: readers + "db: {image: x, volumes: ['data:/data'], depends_on: [cron]}", want: "cron db api",
		},
	} {
		p := plannerOf(tt.services)
		if tt.isSwarmStack {
			p.stack.Semantics = compose.SwarmSemantics
		}
		p.had = map[string]swarm.Service{}
		if tt.deployed != "" {
			for _, s := range plannerOf(tt.deployed).stack.Services {
				p.had[s.Spec.Name] = swarm.Service{Spec: s.Spec}
			}
		}
		order, err := p.order()
		if err != nil {
			t.Fatal(err)
		}
		var keys []string
		for _, s := range order {
			keys = append(keys, s.Key)
		}
		if got := strings.Join(keys, " "); got != tt.want {
			t.Errorf("%s: the order is %s, want %s", name, got, tt.want)
		}
	}
}

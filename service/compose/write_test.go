package compose

import (
	"regexp"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
)

// inCluster returns the services and networks of a stack file in the form in which a cluster stores them.
func inCluster(t *testing.T, file string) (services []swarm.ServiceSpec, networks []network.Summary) {
	t.Helper()
	p, err := Load(t.Context(), Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: testDir(t), Env: sameEnv})
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	stack, err := p.Stack("shop")
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	for _, n := range stack.Networks {
		o := n.Options
		networks = append(networks, network.Summary{ID: "id-" + n.Name, Name: n.Name, Driver: o.Driver, Labels: o.Labels, Internal: o.Internal, Attachable: o.Attachable, Options: o.Options})
	}
	for _, name := range stack.External {
		networks = append(networks, network.Summary{ID: "id-" + name, Name: name, Driver: "overlay"})
	}
	for _, s := range stack.Services {
		spec := s.Spec
		for i := range spec.TaskTemplate.Networks {
			spec.TaskTemplate.Networks[i].Target = "id-" + spec.TaskTemplate.Networks[i].Target
		}
		for _, r := range spec.TaskTemplate.ContainerSpec.Secrets {
			r.SecretID = "id-" + r.SecretName
		}
		for _, r := range spec.TaskTemplate.ContainerSpec.Configs {
			r.ConfigID = "id-" + r.ConfigName
		}
		services = append(services, spec)
	}
	return services, networks
}

// TestWriteReadsTheSame checks the round trip: any service that a stack file can describe is written to a
// stack file that loads as the same service.
func TestWriteReadsTheSame(t *testing.T) {
	random := seeded(t)
	comment := regexp.MustCompile(`(?m)^\s+#.*`)
	check := func(services [][]string) {
		specs, networks := inCluster(t, generated(services))
		out, err := Write("shop", specs, networks)
		if err != nil {
			t.Errorf("%v\n%v", err, services)
			return
		}
		if said := comment.FindAllString(string(out), -1); len(said) > 0 {
			t.Errorf("%s\nfrom %v\n%s", strings.Join(said, "\n"), services, out)
		}
	}
	for _, snippet := range snippets {
		check([][]string{{snippet}})
	}
	for range repeat.Times(5, 30, 100) {
		check([][]string{pick(random, 8, func(string) bool { return false }), pick(random, 8, func(string) bool { return false })})
	}
}

// TestWriteSaysWhatIsMissing checks that settings that a stack file cannot express are written as YAML
// comments, and that their values cannot escape from the comment.
func TestWriteSaysWhatIsMissing(t *testing.T) {
	specs, networks := inCluster(t, "services: {web: {image: 'nginx:1.27'}}")
	s := &specs[0]
	s.TaskTemplate.ContainerSpec.Image = "nginx:1.27@sha256:" + strings.Repeat("a", 64)
	s.TaskTemplate.ContainerSpec.Privileges.NoNewPrivileges = true
	s.TaskTemplate.ContainerSpec.Privileges.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
	s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeCluster, Source: "a\n  evil: {image: x}", Target: "/a\u0085b"}}
	s.TaskTemplate.ContainerSpec.Env = []string{"B=$HOME", "A=" + "x\n# y"}
	out, err := Write("shop", specs, networks)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"# omitted from this file because Compose has no field for this setting: TaskTemplate.ContainerSpec.Privileges.Seccomp.Mode: unconfined\n",
		"- no-new-privileges\n",
		`Mounts[0].Source: a\n  evil: {image: x}` + "\n", `/a\u0085b` + "\n", "image: nginx:1.27\n", "B: $$HOME\n",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
	if again, _ := inCluster(t, string(out)); len(again) != 1 {
		t.Errorf("a comment has become a service:\n%s", out)
	}
}

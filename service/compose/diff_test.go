package compose

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

// specOf returns the service spec of the only service in a stack file.
func specOf(t *testing.T, file string) swarm.ServiceSpec {
	t.Helper()
	stack, _ := loadStack(t, Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()})
	return stack.Services[0].Spec
}

// TestZeroIsAValue checks that the comparison of service specs distinguishes an explicit zero from a missing
// field and from other values.
func TestZeroIsAValue(t *testing.T) {
	for name, test := range map[string]struct{ none, zero, other, want string }{
		"replicas":            {"", "deploy: {replicas: 0}", "deploy: {replicas: 1}", "~ Mode.Replicated.Replicas: 1 > 0"},
		"grace":               {"", "stop_grace_period: 0s", "stop_grace_period: 10s", "~ TaskTemplate.ContainerSpec.StopGracePeriod: 10s > 0s"},
		"parallelism":         {"", "deploy: {update_config: {parallelism: 0}}", "deploy: {update_config: {parallelism: 1}}", "~ UpdateConfig.Parallelism: 1 > 0"},
		"rollback":            {"", "deploy: {rollback_config: {parallelism: 0}}", "deploy: {rollback_config: {}}", "~ RollbackConfig.Parallelism: 1 > 0"},
		"restart delay":       {"", "deploy: {restart_policy: {delay: 0s}}", "deploy: {restart_policy: {delay: 1s}}", "~ TaskTemplate.RestartPolicy.Delay: 1s > 0s"},
		"init":                {"", "init: false", "init: true", ""},
		"label":               {"", "deploy: {labels: {traefik.enable: 'false'}}", "deploy: {labels: {traefik.enable: 'true'}}", "+ Labels.traefik.enable: false"},
		"empty label":         {"", "deploy: {labels: {a: ''}}", "deploy: {labels: {a: b}}", `+ Labels.a: ""`},
		"argument":            {"command: [sleep]", "command: [sleep, '0']", "command: [sleep, '1']", "+ TaskTemplate.ContainerSpec.Args[1]: 0"},
		"sysctl":              {"", "sysctls: {net.ipv4.ip_forward: 0}", "sysctls: {net.ipv4.ip_forward: 1}", "+ TaskTemplate.ContainerSpec.Sysctls.net.ipv4.ip_forward: 0"},
		"log option":          {"logging: {driver: x}", "logging: {driver: x, options: {a: '0'}}", "logging: {driver: x, options: {a: '1'}}", "+ TaskTemplate.LogDriver.Options.a: 0"},
		"job":                 {"deploy: {mode: replicated-job}", "deploy: {mode: replicated-job, replicas: 0}", "deploy: {mode: replicated-job, replicas: 1}", "~ Mode.ReplicatedJob.MaxConcurrent: 1 > 0"},
		"core dumps":          {"", "ulimits: {core: 0}", "ulimits: {core: 1}", "+ TaskTemplate.ContainerSpec.Ulimits[0].Name: core"},
		"replicas by scale":   {"", "scale: 0", "scale: 1", "~ Mode.Replicated.Replicas: 1 > 0"},
		"mode of a file":      {"configs: [c]", "configs: [{source: c, mode: 0}]", "configs: [{source: c, mode: 0400}]", "~ TaskTemplate.ContainerSpec.Configs[0].File.Mode: 0444 > 0"},
		"mode of the service": {"", "deploy: {mode: global}", "deploy: {mode: replicated}", "+ Mode.Global: {}"},
	} {
		t.Run(name, func(t *testing.T) {
			file := func(field string) string {
				return "services:\n  web:\n    image: x\n    " + field + "\nconfigs: {c: {content: x}}\n"
			}
			none, zero, other := specOf(t, file(test.none)), specOf(t, file(test.zero)), specOf(t, file(test.other))
			var said []string
			for _, d := range Differences(none, zero) {
				said = append(said, d.String())
			}
			if test.want != "" && !slices.Contains(said, test.want) || len(said) == 0 {
				t.Errorf("from nothing to zero: %q, want %q", said, test.want)
			}
			if len(Differences(zero, other)) == 0 || len(Differences(other, zero)) == 0 {
				t.Error("no difference between zero and another value")
			}
			if d := Differences(zero, specOf(t, file(test.zero))); len(d) > 0 {
				t.Errorf("the same file again: %v", d)
			}
		})
	}
}

// TestEveryPointer checks, for every pointer field in a service spec, that the values 0 and 1 are reported as
// different. It finds the fields by reflection, so that fields which Docker adds later are covered.
func TestEveryPointer(t *testing.T) {
	tried := 0
	var visit func(typ reflect.Type, path []int)
	visit = func(typ reflect.Type, path []int) {
		for i := range typ.NumField() {
			f, at := typ.Field(i), append(slices.Clone(path), i)
			if f.Type.Kind() == reflect.Struct && f.Type != reflect.TypeFor[time.Time]() {
				visit(f.Type, at)
			}
			if f.Type.Kind() != reflect.Pointer {
				continue
			}
			if f.Type.Elem().Kind() == reflect.Struct {
				if f.Name != "PluginSpec" && f.Name != "NetworkAttachmentSpec" {
					visit(f.Type.Elem(), at)
				}
				continue
			}
			tried++
			with := func(one bool) swarm.ServiceSpec {
				var spec swarm.ServiceSpec
				v := reflect.ValueOf(&spec).Elem()
				for _, step := range at {
					if v.Kind() == reflect.Pointer {
						v.Set(reflect.New(v.Type().Elem()))
						v = v.Elem()
					}
					v = v.Field(step)
				}
				v.Set(reflect.New(f.Type.Elem()))
				switch v = v.Elem(); {
				case !one:
				case v.Kind() == reflect.Bool:
					v.SetBool(true)
				case v.CanUint():
					v.SetUint(1)
				default:
					v.SetInt(1)
				}
				return spec
			}
			if len(Differences(with(false), with(true))) == 0 || len(Differences(with(true), with(false))) == 0 {
				t.Errorf("%s: zero and one are the same", f.Name)
			}
		}
	}
	visit(reflect.TypeFor[swarm.ServiceSpec](), nil)
	if tried < 8 {
		t.Errorf("only %d pointers found", tried)
	}
}

// TestSaidIsSame checks that a service spec with explicit default values compares as equal to a spec that omits them.
func TestSaidIsSame(t *testing.T) {
	grace, delay, none, one := 10*time.Second, time.Second, uint64(0), uint64(1)
	full := swarm.ServiceSpec{
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{StopGracePeriod: &grace, DNSConfig: &swarm.DNSConfig{}, Isolation: container.Isolation("default")},
			Resources:     &swarm.ResourceRequirements{Limits: &swarm.Limit{}, Reservations: &swarm.Resources{}},
			RestartPolicy: &swarm.RestartPolicy{Condition: "any", Delay: &delay, MaxAttempts: &none},
			Placement:     &swarm.Placement{}, Runtime: "container",
			Networks: []swarm.NetworkAttachmentConfig{{Target: "predefinednetworkhost0000"}},
		},
		Mode:           swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &one}},
		UpdateConfig:   &swarm.UpdateConfig{Parallelism: 1, FailureAction: "pause", Monitor: 5 * time.Second, Order: "stop-first"},
		RollbackConfig: &swarm.UpdateConfig{Parallelism: 1, FailureAction: "pause", Monitor: 5 * time.Second, Order: "stop-first"},
		EndpointSpec:   &swarm.EndpointSpec{Mode: "vip"},
	}
	empty := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{}, Networks: []swarm.NetworkAttachmentConfig{{Target: "host"}},
	}}
	if d := Differences(empty, full); len(d) > 0 {
		t.Errorf("differences where there are none: %v", d)
	}
}

// TestKeep checks that a manually scaled service keeps its replica count if the stack file does not set replicas.
func TestKeep(t *testing.T) {
	six := uint64(6)
	had := specOf(t, "services: {web: {image: x}}")
	had.Mode.Replicated.Replicas, had.TaskTemplate.ForceUpdate = &six, 2
	next, note := Keep(specOf(t, "services: {web: {image: y}}"), had)
	if n := next.Mode.Replicated.Replicas; n == nil || *n != 6 || next.TaskTemplate.ForceUpdate != 2 || !strings.Contains(note, "keeping the current 6 replicas") {
		t.Errorf("%+v, %q", next.Mode.Replicated, note)
	}
	next, note = Keep(specOf(t, "services: {web: {image: y, deploy: {replicas: 0}}}"), had)
	if n := next.Mode.Replicated.Replicas; n == nil || *n != 0 || note != "" {
		t.Errorf("%+v, %q", next.Mode.Replicated, note)
	}
	had.Labels = map[string]string{"shoal.autoscale": "2-10"}
	for _, test := range []struct {
		file, note string
		want       uint64
	}{
		{"replicas: 3, labels: {shoal.autoscale: 2-10}", "3 in the Compose file is only the initial number", 6},
		{"replicas: 3, labels: {shoal.autoscale: 2-5}", "the service has 5 replicas: it is autoscaled by shoal.autoscale=2-5", 5},
		{"labels: {shoal.autoscale: 2-10}", "", 6},
		{"replicas: 3", "", 3},
	} {
		next, note := Keep(specOf(t, "services: {web: {image: y, deploy: {"+test.file+"}}}"), had)
		if n := next.Mode.Replicated.Replicas; *n != test.want || !strings.Contains(note, test.note) || test.note == "" && note != "" {
			t.Errorf("%s: %d replicas, %q", test.file, *n, note)
		}
	}
}

// TestReach checks that a change to a service's ports or endpoint settings replaces its tasks only if the
// change affects their containers.
func TestReach(t *testing.T) {
	const mesh, host, none = "ports: ['80:80']", "ports: [{target: 80, published: 80, mode: host}]", ""
	for _, test := range []struct {
		name, from, to string
		replaces       bool
	}{
		{"first port on the routing mesh", none, mesh, true},
		{"another one", mesh, "ports: ['80:80', '81:81']", false},
		{"port of the node", mesh, "ports: ['80:80', {target: 81, published: 81, mode: host}]", true},
		{"HTTP route", none, "deploy: {labels: {shoal.http: a.example}}", true},
		{"HTTP route of a published service", mesh, mesh + "\n    deploy: {labels: {shoal.http: a.example}}", false},
		{"address of a port on the routing mesh", mesh, mesh + "\n    deploy: {labels: {shoal.host-ip: 127.0.0.1}}", false},
		{"address of a port of the node", host, host + "\n    deploy: {labels: {shoal.host-ip: 127.0.0.1}}", true},
		{"endpoint mode", none, "deploy: {endpoint_mode: dnsrr}", false},
	} {
		file := func(field string) string { return "services:\n  web:\n    image: x\n    " + field + "\n" }
		d := Differences(specOf(t, file(test.from)), specOf(t, file(test.to)))
		if len(d) == 0 || slices.ContainsFunc(d, Difference.Replaces) != test.replaces {
			t.Errorf("%s: %v, want replaced: %v", test.name, d, test.replaces)
		}
	}
}

// TestOrderOfPorts checks that reordering a service's ports is not reported as a change.
func TestOrderOfPorts(t *testing.T) {
	old := specOf(t, "services: {dns: {image: x, ports: ['53:53', '53:53/udp', {target: 80, published: 81, mode: host}]}}")
	next := old
	next.EndpointSpec = &swarm.EndpointSpec{Ports: slices.Clone(old.EndpointSpec.Ports)}
	slices.Reverse(next.EndpointSpec.Ports)
	if d := Differences(old, next); len(d) > 0 {
		t.Errorf("differences: %v", d)
	}
	next.EndpointSpec.Ports[0].PublishMode = ""
	if d := Differences(old, next); len(d) != 1 || !d[0].Replaces() {
		t.Errorf("another mode: %v", d)
	}
}

package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// testStack is a stack that a test has converted from the text of a file.
type testStack struct {
	*Stack
	warnings []string
}

func convertAs(t *testing.T, semantics Semantics, text string) (testStack, error) {
	t.Helper()
	p, err := Load(t.Context(), Input{Name: "st", Semantics: semantics, Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: t.TempDir()})
	if err != nil {
		return testStack{}, err
	}
	stack, err := p.Stack("st")
	if err != nil {
		return testStack{}, err
	}
	return testStack{stack, p.Warnings}, stack.Refused()
}

func asCompose(t *testing.T, text string) testStack {
	t.Helper()
	c, err := convertAs(t, ComposeSemantics, text)
	if err != nil {
		t.Fatalf("%s\n%v", text, err)
	}
	return c
}

func (c testStack) service(key string) Service {
	return c.Services[slices.IndexFunc(c.Services, func(s Service) bool { return s.Key == key })]
}

func (c testStack) box(key string) *swarm.ContainerSpec {
	return c.service(key).Spec.TaskTemplate.ContainerSpec
}

// webWith returns a file whose service web has the given fields, next to a plain service db.
func webWith(fields string) string {
	return "services:\n  db: {image: x}\n  web: {image: x, " + fields + "}\n"
}

func wantEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestMissingSourceIsNotCalledEmpty(t *testing.T) {
	for _, source := range []string{"environment: UNSET_PASSWORD", "file: missing.txt"} {
		text := webWith("secrets: [key], configs: [key]") + "secrets: {key: {" + source + "}}\nconfigs: {key: {" + source + "}}\n"
		p, err := Load(t.Context(), Input{Name: "st", Semantics: ComposeSemantics, Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Stack("st"); err == nil {
			t.Errorf("%s: the missing source was accepted", source)
		}
		if warnings := fmt.Sprint(p.Warnings); strings.Contains(warnings, "is empty") {
			t.Errorf("%s: got the warnings %s", source, warnings)
		}
	}
}

func TestComposeRestart(t *testing.T) {
	for _, tt := range []struct {
		fields    string
		awaited   bool
		condition swarm.RestartPolicyCondition
		attempts  uint64
	}{
		{"", false, "on-failure", 0},
		{`restart: "no"`, false, "none", 0},
		{"restart: on-failure:3", false, "on-failure", 3},
		{"restart: unless-stopped", false, "any", 0},
		{`restart: "no", deploy: {restart_policy: {condition: any}}`, false, "any", 0},
		{"deploy: {restart_policy: {condition: always}}", false, "any", 0},
		{"", true, "none", 0},
		{`restart: "no"`, true, "none", 0},
		{"restart: on-failure:2", true, "on-failure", 2},
	} {
		text := webWith(tt.fields)
		if tt.awaited {
			text += "  app: {image: x, depends_on: {web: {condition: service_completed_successfully}}}\n"
		}
		c := asCompose(t, text)
		spec := c.service("web").Spec
		policy := spec.TaskTemplate.RestartPolicy
		got := []any{api.Job(spec.Mode), spec.UpdateConfig == nil, policy.Condition, copied(policy.MaxAttempts), len(c.warnings)}
		wantEqual(t, text, got, []any{tt.awaited, tt.awaited, tt.condition, tt.attempts, 0})
	}
}

func TestComposeUpdateDefaults(t *testing.T) {
	for fields, order := range map[string]string{
		"":                                  "start-first",
		"ports: ['80:80']":                  "start-first",
		"shm_size: 1g, tmpfs: [/tmp]":       "start-first",
		"network_mode: none":                "start-first",
		"volumes: [/data]":                  "stop-first",
		"volumes: ['/srv:/srv']":            "stop-first",
		"devices: [/dev/fuse]":              "stop-first",
		"network_mode: host":                "stop-first",
		"labels: [shoal.exclusive=true]":    "stop-first",
		"ports: [{target: 80, mode: host}]": "stop-first",
		"networks: {default: {ipv4_address: 10.9.0.2}}":                   "start-first",
		"deploy: {update_config: {order: stop-first}}":                    "stop-first",
		"volumes: [/data], deploy: {update_config: {order: start-first}}": "start-first",
	} {
		spec := asCompose(t, webWith(fields)).service("web").Spec
		wantEqual(t, fields, spec.UpdateConfig, &swarm.UpdateConfig{Parallelism: 1, FailureAction: "rollback", Order: order})
		wantEqual(t, fields, spec.RollbackConfig, &swarm.UpdateConfig{Parallelism: 1, Order: order})
	}
	onLAN := asCompose(t, webWith("networks: {lan: {ipv4_address: 10.9.0.2}}")+"networks: {lan: {external: true}}").service("web").Spec
	wantEqual(t, "a fixed address that the task may have itself", onLAN.UpdateConfig.Order, "stop-first")
	spec := asCompose(t, webWith("deploy: {update_config: {failure_action: pause}}")).service("web").Spec
	wantEqual(t, "a chosen failure action", spec.UpdateConfig.FailureAction, "pause")
}

func TestComposeNetworks(t *testing.T) {
	c := asCompose(t, `
services:
  db: {image: x, container_name: shop_postgres, networks: [back.end, default]}
  app: {image: x, links: ["db:database"], networks: [back.end], ports: ["80:80", "0.0.0.0:80:80/tcp", "[::]:80:80"]}
  sealed: {image: x, network_mode: none}
  node: {image: x, network_mode: host, container_name: agent, ports: ["90:90"]}
  apart: {image: x, network_mode: bridge}
  hidden: {image: x, networks: [inner], ports: ["91:91"]}
networks:
  back.end: {driver: bridge}
  inner: {internal: true}
`)
	back := "st_back-end-" + shortHash("st_back.end")
	for key, want := range map[string][]swarm.NetworkAttachmentConfig{
		"db":     {{Target: back, Aliases: []string{"shop_postgres", "database", "db"}}, {Target: "st_default", Aliases: []string{"shop_postgres", "db"}}},
		"sealed": nil,
		"node":   {{Target: "host"}},
		"apart":  {{Target: "st_default-bridge", Aliases: []string{"apart"}}},
	} {
		wantEqual(t, key, c.service(key).Spec.TaskTemplate.Networks, want)
	}
	wantEqual(t, "a link orders the start", c.service("app").After, []Dependency{{Key: "db", Condition: Started}})
	wantEqual(t, "no network", c.service("sealed").Spec.Labels[api.NetworkModeLabel], "none")
	for key, ports := range map[string]int{"app": 1, "node": 0, "hidden": 0} {
		wantEqual(t, "ports of "+key, len(c.service(key).Spec.EndpointSpec.Ports), ports)
	}
	wantEqual(t, fmt.Sprint("warnings ", c.warnings), len(c.warnings), 2)
	for _, n := range c.Networks {
		wantEqual(t, n.Name, n.Options.Driver, "overlay")
	}
	wantEqual(t, "unused networks", len(asCompose(t, "services: {a: {image: x, network_mode: none}}").Networks), 0)
}

func TestComposeNetworkRestrictsPorts(t *testing.T) {
	c := asCompose(t, `
services:
  admin: {image: x, networks: [private], ports: ["81:80"]}
  mixed: {image: x, networks: [private], ports: ["82:80", "0.0.0.0:83:80"]}
  web: {image: x, ports: ["80:80"]}
networks:
  private: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
`)
	for key, want := range map[string]string{"admin": "127.0.0.1", "mixed": "127.0.0.1:82", "web": ""} {
		wantEqual(t, key, c.service(key).Spec.Labels[api.HostIPLabel], want)
	}
	wantEqual(t, fmt.Sprint("warnings ", c.warnings), len(c.warnings), 0)
}

func TestComposeSettings(t *testing.T) {
	for fields, want := range map[string]map[string]string{
		"pid: host, ipc: host":                                               {api.HostNamespacesLabel: "ipc,pid"},
		"ipc: shareable, expose: [80]":                                       {},
		"mem_limit: 64m, memswap_limit: 96m":                                 {api.SwapLabel: "33554432"},
		"mem_limit: 64m, memswap_limit: -1":                                  {api.SwapLabel: "unlimited"},
		"mem_swappiness: 0":                                                  {api.SwappinessLabel: "0"},
		"labels: {shoal.http: a.test, other: x}":                             {api.HTTPLabel: "a.test"},
		"labels: {traefik.enable: 'false'}":                                  {},
		"labels: [traefik.http.routers.a.rule=r]":                            {"traefik.http.routers.a.rule": "r"},
		"labels: [shoal.http=a.test], deploy: {labels: [shoal.http=b.test]}": {api.HTTPLabel: "b.test"},
	} {
		c := asCompose(t, webWith(fields))
		want[LabelNamespace], want[LabelImage] = "st", "x"
		wantEqual(t, fields, c.service("web").Spec.Labels, want)
		wantEqual(t, fields+": container label", c.box("web").Labels[api.HTTPLabel], "")
		wantEqual(t, fields+": warnings", c.warnings, []string(nil))
	}
	c := asCompose(t, webWith("labels: [traefik.enable=true]")+"  proxy: {image: 'traefik:v3'}\n")
	if api.ForTraefik(c.service("web").Spec.Labels) || !api.ForTraefik(c.box("web").Labels) {
		t.Error("the labels for the project's own Traefik must stay on the containers only")
	}
}

func TestComposeContainer(t *testing.T) {
	c := asCompose(t, webWith(`security_opt: ["no-new-privileges:true", "seccomp=unconfined", "label:type:spc_t"], cpu_quota: 50000,
    entrypoint: [], platform: linux/arm64/v8, pull_policy: always, environment: {FORMAT: "{{ .Name }} {{{x}}}"},
    depends_on: {db: {condition: service_started, restart: true}}`))
	web, box := c.service("web"), c.box("web")
	wantEqual(t, "privileges", box.Privileges, &swarm.Privileges{
		NoNewPrivileges: true, Seccomp: &swarm.SeccompOpts{Mode: "unconfined"}, SELinuxContext: &swarm.SELinuxContext{Type: "spc_t"},
	})
	wantEqual(t, "CPU limit", web.Spec.TaskTemplate.Resources.Limits.NanoCPUs, int64(5e8))
	wantEqual(t, "entrypoint", box.Command, []string{""})
	wantEqual(t, "constraints", web.Spec.TaskTemplate.Placement.Constraints, []string{"node.platform.arch==aarch64"})
	wantEqual(t, "pull policy and restart", []any{web.Pull, web.After[0].Restart}, []any{PullAlways, true})
	filled, err := api.PlaceholdersOf(&web.Spec, &api.Task{}, nil).Fill(box)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "the environment on the node", filled.Env, []string{"FORMAT={{ .Name }} {{{x}}}"})
}

func TestComposeMounts(t *testing.T) {
	c := asCompose(t, webWith(`shm_size: 1m, tmpfs: ["/run:exec,nosuid,size=2m", "/cache:uid=1000,mode=700"],
    volumes: ["/srv/new:/new", "/run/app.sock:/app.sock", {type: bind, source: /srv/old, target: /old, bind: {create_host_path: false}}]`))
	wantEqual(t, "mounts", c.box("web").Mounts, []mount.Mount{
		{Type: "bind", Source: "/srv/new", Target: "/new", BindOptions: &mount.BindOptions{CreateMountpoint: true}},
		{Type: "bind", Source: "/run/app.sock", Target: "/app.sock"},
		{Type: "bind", Source: "/srv/old", Target: "/old", BindOptions: &mount.BindOptions{}},
		{Type: "tmpfs", Target: "/run", TmpfsOptions: &mount.TmpfsOptions{SizeBytes: 2 << 20, Options: [][]string{{"exec"}}}},
		{Type: "tmpfs", Target: "/cache", TmpfsOptions: &mount.TmpfsOptions{Mode: 0o1777}},
		{Type: "tmpfs", Target: "/dev/shm", TmpfsOptions: &mount.TmpfsOptions{SizeBytes: 1 << 20, Mode: 0o1777}},
	})
	wantEqual(t, fmt.Sprint("warnings ", c.warnings), len(c.warnings), 1)
}

func TestComposeVolumes(t *testing.T) {
	c := asCompose(t, `
services:
  db: {image: x, volumes: [/a/data, /b/data]}
  store: {image: x, volumes: [/shared, "seeded:/own"]}
  reader: {image: x, volumes_from: ["store:ro"], volumes: ["/srv:/own"]}
  seed: {image: x, volumes: ["seeded:/out", /scratch]}
  app: {image: x, depends_on: {seed: {condition: service_completed_successfully}}}
volumes: {seeded: }
`)
	volumes := func(key string, slot int) []api.VolumeMount {
		return api.VolumeMounts("", new(c.service(key).Spec), slot)
	}
	names := map[string]bool{}
	for _, v := range slices.Concat(volumes("db", 1), volumes("db", 2)) {
		names[v.Name] = v.RunsOnHomeNode() && v.Labels[LabelNamespace] == "st"
	}
	if len(names) != 4 || slices.ContainsFunc(volumes("db", 1), func(v api.VolumeMount) bool { return !names[v.Name] }) {
		t.Errorf("each path and slot needs its own volume of the stack, with a home node: %v", names)
	}
	if got := volumes("reader", 2); len(got) != 1 || got[0].Name != volumes("store", 2)[0].Name || !got[0].ReadOnly {
		t.Errorf("volumes_from: %+v", got)
	}
	wantEqual(t, "volumes_from orders the start", c.service("reader").After, []Dependency{{Key: "store", Condition: Started}})
	if got := volumes("seed", 1); len(got) != 1 || got[0].Labels[api.HomeLabel] != "true" {
		t.Errorf("a job keeps no anonymous volume, and its named volume has a home node: %+v", got)
	}
}

func TestKeepImageVolumes(t *testing.T) {
	plain := asCompose(t, webWith("tmpfs: [/tmp]")).service("web")
	kept := plain
	kept.KeepImageVolumes([]string{"/data/", "/tmp", "relative"})
	wantEqual(t, "paths", KeptImageVolumes(kept.Spec), []string{"/data"})
	wantEqual(t, "orders", []string{kept.Spec.UpdateConfig.Order, kept.Spec.RollbackConfig.Order}, []string{"stop-first", "stop-first"})
	wantEqual(t, "the original", []any{KeptImageVolumes(plain.Spec), plain.Spec.UpdateConfig.Order}, []any{[]string(nil), "start-first"})
	written := asCompose(t, webWith("volumes: [/data]")).box("web").Mounts[0]
	wantEqual(t, "the name if the file lists the volume later", kept.Spec.TaskTemplate.ContainerSpec.Mounts[1].Source, written.Source)
}

func TestComposeNames(t *testing.T) {
	long := strings.Repeat("n", 70)
	c := asCompose(t, fmt.Sprintf(`
services:
  Api.v1: {image: x, configs: [empty]}
  %[1]sa: {image: x, depends_on: [Api.v1]}
  %[1]sb: {image: x}
configs: {empty: {content: ""}}
secrets: {unused: {file: missing.txt}}
`, long))
	names := map[string]bool{}
	for _, s := range c.Services {
		names[s.Spec.Name] = true
		if len(s.Spec.Name) > maxName || strings.Contains(s.Spec.Name, ".") || s.Spec.Name != "st_"+s.Key {
			t.Errorf("service %s has the name %s", s.Key, s.Spec.Name)
		}
	}
	wantEqual(t, "different names", len(names), 3)
	wantEqual(t, "alias", c.Services[0].Spec.TaskTemplate.Networks[0].Aliases, []string{"Api.v1"})
	wantEqual(t, "dependency", c.Services[1].After[0].Key, c.Services[0].Key)
	wantEqual(t, "files", []any{string(c.Configs[0].Data), len(c.Secrets), len(c.warnings)}, []any{"\n", 0, 1})
}

// TestComposeRefusals checks that values which would make a service misbehave are refused with their field.
func TestComposeRefusals(t *testing.T) {
	for fields, field := range map[string]string{
		"network_mode: 'service:no'":              "network_mode",
		"network_mode: 'container:vpn'":           "network_mode",
		"network_mode: host, networks: [default]": "network_mode",
		"pid: 'service:no'":                       "pid",
		"links: ['db:web']":                       "links",
		"volumes: ['${UNSET}:/media']":            "volumes[0]",
		"links: [missing]":                        "links",
		"volumes_from: ['container:other']":       "volumes_from",
		"volumes_from: ['db:rx']":                 "volumes_from",
		"security_opt: ['seccomp=profile.json']":  "security_opt",
		"security_opt: ['no-new-privileges:x']":   "security_opt",
		"mem_limit: 64m, memswap_limit: 32m":      "memswap_limit",
		"cpus: 1, cpu_quota: 50000":               "cpu_quota",
		"networks: {default: {ipv6_address: 'fd00::2'}}, environment: ['DNS=fd00::2']": "networks.default.ipv6_address",
	} {
		if _, err := convertAs(t, ComposeSemantics, webWith(fields)); err == nil || !strings.Contains(err.Error(), ":3: services.web."+field+": ") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

// TestSwarmNamesUp checks that docker stack deploy's semantics point to "shoal up" for what only it honors.
func TestSwarmNamesUp(t *testing.T) {
	for _, fields := range []string{
		"network_mode: host", "container_name: one", "links: ['db:database']", `restart: "no"`, "shm_size: 1g",
		"security_opt: [seccomp=unconfined]", "labels: [traefik.enable=true]", "labels: [shoal.http=a.test]",
		"depends_on: {db: {condition: service_completed_successfully}}",
	} {
		c, err := convertAs(t, SwarmSemantics, webWith(fields))
		if said := fmt.Sprint(c.warnings, err); !strings.Contains(said, `"shoal up"`) {
			t.Errorf("%s: %s", fields, said)
		}
	}
}

// TestComposeIgnoresNothingSilently checks that each field which only ComposeSemantics accepts changes the stack or
// causes a warning.
func TestComposeIgnoresNothingSilently(t *testing.T) {
	base := asCompose(t, webWith(""))
	for _, fields := range []string{
		"annotations: [a=b]", "blkio_config: {weight: 300}", "cgroup: host", "cpu_count: 1", "cpu_percent: 50", "cpu_shares: 512", "cpuset: '0'",
		"memswap_limit: 1g", "oom_kill_disable: true", "platform: wasi/wasm", "storage_opt: {size: 1G}", "userns_mode: keep-id", "uts: host",
		"networks: {default: {mac_address: '02:00:00:00:00:01'}}",
	} {
		c := asCompose(t, webWith(fields))
		if len(c.warnings) == 0 && len(Differences(base.service("web").Spec, c.service("web").Spec)) == 0 {
			t.Errorf("%s has no effect and causes no warning", fields)
		}
	}
}

func TestComposeOwnNames(t *testing.T) {
	const check = "healthcheck: {test: 'curl -f http://web:8080/'}"
	for fields, want := range map[string][]string{
		check:                                  {"web"},
		"environment: [LISTENERS=tcp://web:9]": {"web"},
		"container_name: one, healthcheck: {test: [CMD, pg_isready, -h, one]}": {"one"},
		check + ", hostname: other": {"other", "127.0.0.1 web"},
		check + ", scale: 2":        {"", "127.0.0.1 web"},
		"command: [serve, web, 'http://web.example.org', 'http://db:80']": {""},
	} {
		box := asCompose(t, webWith(fields)).box("web")
		wantEqual(t, fields, append([]string{box.Hostname}, box.Hosts...), want)
	}
}

func TestComposeCountsGPUIDs(t *testing.T) {
	c := asCompose(t, webWith("deploy: {resources: {reservations: {devices: [{capabilities: [gpu], device_ids: ['0', '3']}]}}}"))
	wantEqual(t, "GPUs and warnings", []any{c.service("web").Spec.Labels[api.GPUsLabel], len(c.warnings)}, []any{"2", 1})
}

func TestVolumesFromIsLimited(t *testing.T) {
	var text strings.Builder
	text.WriteString("services:\n  s0: {image: x}\n")
	for i := 1; i <= 450; i++ {
		fmt.Fprintf(&text, "  s%d: {image: x, volumes: [/v%[1]d], volumes_from: [s%d]}\n", i, i-1)
	}
	if _, err := convertAs(t, ComposeSemantics, text.String()); err == nil || !strings.Contains(err.Error(), ".volumes_from: ") {
		t.Errorf("a chain with over %d mounts: %v", maxSharedMounts, err)
	}
}

func TestVolumesFromPassesOnProjectFiles(t *testing.T) {
	dir := folder(t, map[string]string{"conf/a": "a"})
	stack := mustAttach(t, Input{Dir: dir}, "services: {a: {image: x, volumes_from: [b]}, b: {image: x, volumes: ['./conf:/conf']}}", Deployed{})
	wantEqual(t, "mounts", stack.kinds(), "files ./conf")
}

func TestAnonymousVolumeOptions(t *testing.T) {
	text := webWith("volumes: [{type: volume, target: /cache, volume: {nocopy: true, labels: {team: a}}}]")
	got := asCompose(t, text).box("web").Mounts[0].VolumeOptions
	wantEqual(t, "options", []any{got.NoCopy, got.Labels["team"]}, []any{true, "a"})
	asSwarm, err := convertAs(t, SwarmSemantics, text)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "with docker stack deploy", asSwarm.box("web").Mounts, []mount.Mount{{Type: "volume", Target: "/cache"}})
}

func TestVolumesFromWithoutVolumesWarns(t *testing.T) {
	if c := asCompose(t, webWith("volumes_from: [db]")); !strings.Contains(fmt.Sprint(c.warnings), "services.web.volumes_from: ") {
		t.Errorf("the warnings are %q", c.warnings)
	}
}

// TestHostUTSGetsNoHostname checks a combination that Docker Engine refuses.
func TestHostUTSGetsNoHostname(t *testing.T) {
	box := asCompose(t, webWith("uts: host, healthcheck: {test: 'curl http://web'}")).box("web")
	wantEqual(t, "host name and hosts", []any{box.Hostname, box.Hosts}, []any{"", []string{"127.0.0.1 web"}})
}

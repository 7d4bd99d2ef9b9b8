package compose

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// snippets are fields of a Compose service as users write them. "docker stack deploy" accepts all of them.
// "|" separates lines.
var snippets = []string{
	"command: sleep 1", "command: [sleep, '0']", `command: sh -c "a  b"`, "command: ['${NONE:-a$$b}', '${NONE:-a$b}', '$$HOME', 'x${EMPTY-1}y', 'x${EMPTY:-1}y', '${TAG}.c']",
	"entrypoint: /run.sh --all", "entrypoint: []", "command: []",
	"environment: {A: , B: '', C: 1.50, D: 0x10, E: 1e3, TAG: , G: yes, H: 010, I: 1_000, J: 2020-01-01, K: 0o10, L: .5, M: 1.0, N: ~, O: 0b11, P: 12:30:45}",
	"environment: [A, 'B=', C=1.50, TAG, 'UI_PORT = 8581', D=a=b, EMPTY]", "environment: ['A=$$5', 'B=${DOLLAR}', 'C=${BRACED}']",
	"environment: {A: '$$5', B: '${DOLLAR}', C: '${BRACED}', D: '{{.Node.Hostname}}'}",
	"env_file: app.env", "env_file: [app.env, quoted.env]|environment: {FROM_FILE: own}",
	"labels: [a, b=, c=d=e, 'd = e']", "labels: {a: 1, b: , c: 1.50, d: 'true', e: 0x1f}", "deploy: {labels: {a: 1, b: , traefik.enable: 'false'}}",
	"hostname: my_host", "hostname: 'h-{{.Task.Slot}}'", "user: 1000:1000", "user: '0'", "working_dir: /a/", "init: false", "init: true", "read_only: true", "tty: true|stdin_open: true",
	"healthcheck: {test: [curl, -f, http://localhost]}", "healthcheck: {test: curl -f x, interval: 1m30s, timeout: 0s, retries: 0}", "healthcheck: {disable: true}", "healthcheck: {test: [NONE]}",
	"healthcheck: {start_period: 10s}", "healthcheck: {}", "healthcheck: {test: []}",
	"ports: ['0.0.0.0:53:53/udp', '[::]:54:54', '100-102:200-202', '90', 91]", "ports: ['80:80', '81:80/udp', '53:53/tcp']", "ports: ['8000-8002:80']", "ports: ['3000-3002']",
	// With more than 12 ports, sorting does not preserve the order of equal ports.
	"ports: ['7001-7007:7001-7007', '7001-7007:7001-7007/udp']",
	"ports: [{target: 80, published: 8080, mode: host}, {target: 81, published: 8081, protocol: udp}, {target: 82}]", "ports: ['443:443', {target: 1, published: 2}, '22:22']",
	"extra_hosts: ['my_db:10.0.0.1', b=10.0.0.2, 'c:[::1]', 'd:::1']", "extra_hosts: {z: 10.0.0.1, a: 10.0.0.2}", "extra_hosts: ['${EMPTY}']", "extra_hosts: ['aa:10.0.0.1', 'aa:10.0.0.2']",
	"volumes: ['data:/data/', '/b/:/c//d/', /anonymous/, './rel:/rel:ro', 'logs:/logs:z', '~/x:/home', '../up/:/up']", "volumes: ['data:/data3:nocopy', '/a:/a:rslave,ro', 'logs:/l:Z,ro']",
	"volumes: [{type: volume, source: data, target: /data2/, volume: {nocopy: true}}, {type: bind, source: ./x, target: /x/, bind: {propagation: shared}}, {type: tmpfs, target: /t, tmpfs: {size: 1000}}]",
	"volumes: [{type: bind, source: /x, target: /x1, bind: {create_host_path: true}}, {type: bind, source: /y/, target: /y, read_only: true, consistency: cached}]",
	"volumes: [{type: volume, target: /data1}]", "volumes: ['ext:/ext', 'named:/named', 'opts:/opts']",
	"networks: [host_net]", "networks: [bridge_net]", "networks: [back, front]", "networks: {back: {aliases: [b, a]}, front: }", "networks: [ext_net, default]",
	"secrets: [s]", "secrets: [{source: s, target: /x/y, uid: '1', gid: '2', mode: 0400}]", "secrets: [{source: s, mode: 292}, ext_secret]", "configs: [{source: c, target: /c2, mode: 0444}]",
	"depends_on: [nowhere]", "stop_grace_period: 0s", "stop_grace_period: 1m30s", "stop_signal: SIGINT", "restart: always", "restart: on-failure:3", "restart: unless-stopped", "restart: 'no'",
	"dns: 1.1.1.1|dns_search: [a.b, c.d]", "dns: []", "cap_add: [NET_ADMIN, SYS_TIME]|cap_drop: [ALL]", "cap_add: [net_admin]", "sysctls: {a.b: 1}", "sysctls: [a.b=1, c.d=0]",
	"ulimits: {core: 0, nofile: {soft: 10, hard: 20}, nproc: 5}", "ulimits: {core: {soft: 0, hard: 0}}", "logging: {driver: json-file, options: {max-size: 10m, max-file: 3}}", "logging: {options: {a: ''}}", "logging: {}",
	"isolation: default", "userns_mode: host", "security_opt: [a]", "mac_address: 02:42:ac:11:65:43", "build: .", "container_name: x", "expose: [80]", "links: [a]",
	"deploy: {replicas: 0}", "deploy: {replicas: 3, placement: {max_replicas_per_node: 1, constraints: ['node.role == manager', node.labels.a==b], preferences: [{spread: node.labels.x}]}}", "deploy: {mode: global}", "deploy: {mode: replicated-job, replicas: 3}", "deploy: {mode: global-job}",
	"deploy: {update_config: {parallelism: 0, delay: 0s, order: start-first, failure_action: rollback, monitor: 0s, max_failure_ratio: 0.1}}", "deploy: {update_config: {}}", "deploy: {rollback_config: {parallelism: 2}, update_config: {delay: 1m}}",
	"deploy: {resources: {limits: {cpus: '0.50', memory: 50M, pids: 5}, reservations: {cpus: '.1', memory: 1gb, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]}}}", "deploy: {resources: {limits: {memory: '1000'}}}", "deploy: {resources: {limits: {cpus: '0.333333333'}}}", "deploy: {resources: {}}",
	"deploy: {restart_policy: {condition: on-failure, delay: 0s, max_attempts: 0, window: 1h}}", "deploy: {restart_policy: {}}", "deploy: {endpoint_mode: dnsrr}", "deploy: {endpoint_mode: VIP}", "deploy: {}",
	"image: 'x:${TAG:-b}'", "image: 'x:$TAG'", "image: 'reg.example:5000/a/b@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa'",
}

// lost matches the snippets that "docker stack deploy" merges incorrectly across files. Empty values do not
// override earlier values, and health checks are concatenated. Of several ports without a published port, or
// several references to the same secret, only one is kept.
var lost = regexp.MustCompile(`\[\]|\{\}|''|: ,|EMPTY|\[A|B=|secrets: \[\{|'90'|3000-3002|target: 82|53/|7001|: 0|: false|healthcheck|mode: [gr]`)

// rest is the part of a generated stack file that declares the networks, volumes and other objects that its
// services use.
const rest = `
networks:
  host_net: {external: true, name: host}
  bridge_net: {external: true, name: bridge}
  ext_net: {external: true}
  back: {internal: true, labels: [a=b], driver_opts: {encrypted: ''}}
  front: {attachable: true, ipam: {config: [{subnet: 10.1.0.0/24}]}}
volumes:
  data:
  logs: {labels: {a: 1}}
  ext: {external: true}
  named: {name: my-name}
  opts: {driver: local, driver_opts: {type: nfs, o: 'addr=1'}}
secrets:
  s: {file: ./db_password.txt}
  ext_secret: {external: true, name: shared_key}
configs:
  c: {file: ./app.env, name: 'c-${TAG}'}
`

var sameEnv = map[string]string{"TAG": "1.2", "EMPTY": "", "DOLLAR": "a$b", "BRACED": "${TAG}", "HOME": "/home/me"}

// generated returns a stack file with one service for each list of YAML snippets.
func generated(services [][]string) string {
	var b strings.Builder
	b.WriteString("services:\n")
	for i, fields := range services {
		fmt.Fprintf(&b, "  s%d:\n", i)
		if !strings.Contains(strings.Join(fields, "\n"), "image:") {
			b.WriteString("    image: x\n")
		}
		for _, field := range fields {
			for line := range strings.SplitSeq(field, "|") {
				b.WriteString("    " + line + "\n")
			}
		}
	}
	return b.String() + rest
}

// pick returns random YAML snippets of which no two set the same field.
func pick(random *rand.Rand, n int, but func(snippet string) bool) (fields []string) {
	taken := map[string]bool{}
next:
	for range n {
		snippet := snippets[random.IntN(len(snippets))]
		if but(snippet) {
			continue
		}
		var keys []string
		for line := range strings.SplitSeq(snippet, "|") {
			key, _, _ := strings.Cut(line, ":")
			if taken[key] {
				continue next
			}
			keys = append(keys, key)
		}
		for _, key := range keys {
			taken[key] = true
		}
		fields = append(fields, snippet)
	}
	return fields
}

// seeded returns a random number generator. Set SHOAL_SEED to reproduce the random numbers of an earlier run.
func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed := rand.Uint64()
	if s := os.Getenv("SHOAL_SEED"); s != "" {
		if _, err := fmt.Sscan(s, &seed); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("SHOAL_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// TestGeneratedSameAsDocker checks that shoal and the Docker CLI convert generated stack files identically.
// It tests each YAML snippet alone, then random combinations, then services merged from two files.
func TestGeneratedSameAsDocker(t *testing.T) {
	if testing.Short() {
		t.Skip("converts hundreds of services with shoal and with the Docker CLI")
	}
	testenv.Need(t, testenv.Programs("docker"))
	t.Setenv("HOME", sameEnv["HOME"]) // The Compose library reads HOME from the process environment.
	random := seeded(t)
	var alone, mixed, base, over [][]string
	for _, snippet := range snippets {
		alone = append(alone, []string{snippet})
	}
	for range 50 {
		mixed = append(mixed, pick(random, 8, func(string) bool { return false }))
		first := pick(random, 4, lost.MatchString)
		second := pick(random, 4, func(s string) bool { return lost.MatchString(s) || slices.Contains(first, s) })
		base, over = append(base, first), append(over, second)
	}
	for name, files := range map[string][][][]string{"alone": {alone}, "mixed": {mixed}, "merged": {base, over}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(testDir(t))); err != nil {
				t.Fatal(err)
			}
			var names []string
			for i, services := range files {
				names = append(names, fmt.Sprintf("generated-%d.yml", i))
				if err := os.WriteFile(filepath.Join(dir, names[i]), []byte(generated(services)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			want := deployedBy(t, dir, sameEnv, names...)
			stack, _ := loadStack(t, Input{Name: "st", Files: names, Dir: dir, Env: sameEnv})
			got := asked(stack)
			for object, spec := range want {
				if diff := cmp.Diff(spec, got[object]); diff != "" {
					var n int
					written := ""
					if _, err := fmt.Sscanf(object, "service st_s%d", &n); err == nil {
						for _, services := range files {
							written += strings.Join(services[n], "\n") + "\n"
						}
					}
					t.Errorf("%s (-docker +shoal):\n%s%s", object, written, diff)
				}
			}
			project, err := Load(t.Context(), Input{Name: "st", Files: names, Dir: dir, Env: sameEnv})
			if err != nil {
				t.Fatal(err)
			}
			one, err := project.YAML()
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, "config.yml"), one, 0o600); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(got, deployedBy(t, dir, sameEnv, "config.yml")); diff != "" {
				t.Errorf("the output of stack config (-files +config):\n%s", diff)
			}
			if len(got) != len(want) {
				t.Errorf("%d objects, docker has %d", len(got), len(want))
			}
		})
	}
}

// TestConfigForDocker checks that "stack config" rewrites fields that only shoal supports into a form that
// has the same meaning for the Docker CLI.
func TestConfigForDocker(t *testing.T) {
	testenv.Need(t, testenv.Programs("docker"))
	dir := t.TempDir()
	in := Input{Name: "st", Files: []string{"-"}, Dir: dir, Stdin: strings.NewReader(`
version: 2
services:
  old:
    image: x
    cpus: 0.1
    mem_limit: 64M
    mem_reservation: 32M
    pids_limit: 100
    scale: 2
    tmpfs: ['/tmp:size=1m,ro', /run]
    volumes: [/data]
  privileged:
    image: x
    privileged: true
    devices: ['/dev/fuse', '/dev/a:/dev/b:r']
    gpus: [{count: 2}]
    runtime: runsc
    deploy: {labels: {hash: 'a$$b$$c'}, resources: {reservations: {cpus: '0.25', devices: [{count: 1, capabilities: [gpu, video]}]}}}
  built:
    extends: old
    env_file: [{path: none.env, required: false}]
    deploy: {replicas: 2}
`)}
	stack, project := loadStack(t, in)
	text, err := project.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "config.yml"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(asked(stack), deployedBy(t, dir, nil, "config.yml")); diff != "" {
		t.Errorf("from the output of stack config (-files +config):\n%s", diff)
	}
}

package e2e

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const builtFile = `
services:
  web:
    build: {context: ., target: run, args: [VERSION], secrets: [key]}
    stop_grace_period: 1s
    ports: ["8080:80"]
    deploy:
      replicas: 2
      update_config: {monitor: 300ms, parallelism: 2}
      rollback_config: {monitor: 300ms, parallelism: 2}
secrets:
  key: {file: key}
`

const builtDockerfile = `FROM %s AS run
ARG VERSION
ENV VERSION=$VERSION
COPY src /src
RUN --mount=type=secret,id=key test "$(cat /run/secrets/key)" = sesame && ! test -e /src/ignored && sh /src/check
FROM run
RUN exit 1
`

// TestBuild deploys stacks whose images the cluster builds.
func TestBuild(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1, testbed.WithFlags("--api-addr", "tcp://0.0.0.0"))
	t.Run("without an engine", func(t *testing.T) { buildWithoutEngine(t, bed) })
	t.Run("shared", func(t *testing.T) { sharedBuilds(t, bed) })
}

// buildWithoutEngine builds and deploys a directory from a machine without a Docker engine, using a token that is
// limited to one stack.
func buildWithoutEngine(t *testing.T, bed *testbed.Bed) {
	m := bed.Host(0)
	address, err := bed.StartRegistry(t.Context(), aliceOne)
	if err != nil {
		t.Fatal(err)
	}
	base := address + "/base:v1"
	if err := m.Push(t.Context(), testbed.WebV1, base, registry.AuthConfig{Username: "alice", Password: "one"}); err != nil {
		t.Fatal(err)
	}
	user := stack{dir: t.TempDir()}
	user.write(t, "config.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, address, base64.StdEncoding.EncodeToString([]byte("alice:one"))))
	s := stack{dir: t.TempDir(), m: m}
	if err := os.Mkdir(filepath.Join(s.dir, "src"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"stack.yml": builtFile, "Dockerfile": fmt.Sprintf(builtDockerfile, base), "key": "sesame", ".dockerignore": "key\n**/ignored",
		"src/ignored": "x", "src/check": "exit 0",
	} {
		s.write(t, name, text)
	}
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("token", "create", "--role", "deploy", "--stack", "shop", "ci")))
	deploy := func(version, name string, flags ...string) testbed.Result {
		return bed.Client().Run(t.Context(), append([]string{
			"env", "DOCKER_CONFIG=" + user.dir, m.ShoalBinary(), "-H", "tcp://" + m.IP.String(), "--token", token,
			"stack", "deploy", "--env", "VERSION=" + version, "-c", filepath.Join(s.dir, "stack.yml"), name,
		}, flags...)...)
	}
	serves := func(version string) {
		t.Helper()
		for _, a := range served(t, bed.Client(), url(m, "8080"), 2) {
			if a.Version != version {
				t.Fatalf("%s is version %s, not %s", a.Task, a.Version, version)
			}
		}
	}

	// The worker builds the image and needs registry credentials to pull the base image: first the user's
	// credentials, then the cluster's.
	refused(t, deploy("one", "shop"), "failed to build service shop_web")
	contains(t, testbed.Must(t, deploy("one", "shop", "--with-registry-auth")), "Building service shop_web on node "+bed.Host(1).Name)
	pipe(t, m, "one", "registry", "login", "-u", "alice", "--password-stdin", address)
	serves("one")
	first := ids(t, m, "shop_web")
	refused(t, deploy("one", "blog"), "may not", "blog")
	contains(t, testbed.Must(t, m.Shoal("audit", "--stack", "shop")), "build image shoal.internal/shop/web:")
	if secrets := testbed.Must(t, m.Shoal("secret", "ls", "-q")); secrets != "" {
		t.Errorf("the cluster stores the secret of a build: %s", secrets)
	}

	s.write(t, "src/check", "exit 0") // Rewrite the file with the same content, as a git checkout would.
	contains(t, testbed.Must(t, deploy("one", "shop")), "nothing has changed")
	s.write(t, "README", "not in the image")
	contains(t, deploy("one", "shop").Stderr, "Sending 1 changed file: 16B", "CACHED")
	s.write(t, "src/check", "exit 7") // The new content has the same size as the old content.
	refused(t, deploy("one", "shop"), "failed to build service shop_web", "exit code: 7")
	if now := ids(t, m, "shop_web"); !maps.Equal(now, first) {
		t.Errorf("tasks were replaced: %v, was %v", now, first)
	}

	s.write(t, "src/check", "exit 0")
	testbed.Must(t, deploy("two", "shop", "--pull"))
	image := strings.TrimSpace(testbed.Must(t, m.Shoal("service", "inspect", "--format", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", "shop_web")))
	contains(t, testbed.Must(t, bed.Host(1).EngineDocker("image", "inspect", "--format", "{{.Config.Env}}", image)), "VERSION=two")
	serves("two")
	testbed.Must(t, m.Shoal("service", "rollback", "shop_web"))
	serves("one")

	// A build with this token may download from the cluster's published port, but not from a loopback address.
	s.write(t, "Dockerfile", fmt.Sprintf("FROM %s AS run\nARG FILE=page\nADD %s$FILE /got/\nRUN test -s /got/page && exit 9", base, url(m, "8080")))
	refused(t, deploy("one", "shop"), "exit code: 9")
	s.write(t, "Dockerfile", "FROM scratch AS run\nADD http://127.0.0.1:8080/page /got")
	refused(t, deploy("one", "shop"), "ADD http://127.0.0.1:8080/page", "--allow host-network")

	// The step waits until it has its limits, and prints one. It exits like a killed step, because a machine with swap kills none.
	testbed.Must(t, m.Shoal("node", "update", "--label-add", "shoal.build-node=true", "--label-add", "shoal.build-memory=64MiB", m.Name))
	const greedy = `for i in $(seq 300); do grep -q 1000 /proc/self/oom_score_adj && break; sleep 0.1; done; ` +
		`cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; exit 137`
	s.write(t, "Dockerfile", "FROM "+base+" AS run\nRUN "+greedy)
	refused(t, deploy("one", "shop"), "on node "+m.Name, "67108864", "shoal.build-memory permits (64 MiB)")
	testbed.Must(t, m.Shoal("node", "update", "--label-rm", "shoal.build-node", "--label-rm", "shoal.build-memory", m.Name))
}

// TestBuildFaults makes the leader, the building node and that node's engine fail during builds. It also
// sends a build context of 2 GB.
func TestBuildFaults(t *testing.T) {
	if os.Getenv(soakEnv) == "" {
		t.Skip("set " + soakEnv + " to run it")
	}
	bed := swarmOf(t, 3, 2)
	from := bed.Host(1)
	s := stack{dir: t.TempDir(), m: from}
	// during deploys the directory. As soon as the given line has been printed, it calls fault with the node
	// that runs the build.
	during := func(line string, fault func(builder *testbed.Host)) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		cmd := from.Command(ctx, from.ShoalBinary(), "deploy", "--detach", "--name", "app", s.dir)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stderr = cmd.Stdout
		if err := from.StartOn(cmd); err != nil {
			t.Fatal(err)
		}
		var all, node string
		for lines := bufio.NewScanner(out); lines.Scan(); {
			all += lines.Text() + "\n"
			_, _ = fmt.Sscanf(lines.Text(), "Building service app_web on node %s", &node)
			if fault != nil && strings.Contains(lines.Text(), line) {
				builder, err := bed.Lookup(node)
				if err != nil {
					t.Fatal(err)
				}
				fault(builder)
				fault = nil
			}
		}
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%v:\n%s", err, all)
		}
		contains(t, all, "trying again", " service app_web")
	}
	slow := func(name string) {
		s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nRUN echo "+name+" | tr a-z A-Z; sleep 4\n")
	}

	slow("leader")
	during("LEADER", func(*testbed.Host) { do(t, bed.Host(0).KillShoal) })
	slow("engine")
	var lost *testbed.Host
	during("ENGINE", func(h *testbed.Host) { lost = h; do(t, h.KillEngine) })
	do(t, lost.StartEngine)
	slow("node")
	during("NODE", func(h *testbed.Host) { lost = h; do(t, func(context.Context) error { return h.LinkDown() }) })
	do(t, func(context.Context) error { return lost.LinkUp() })

	random := rand.NewChaCha8([32]byte{})
	for i := range 8 {
		f, err := os.Create(filepath.Join(s.dir, fmt.Sprint("data", i)))
		if err == nil {
			_, err = io.CopyN(f, random, 256<<20)
		}
		if err != nil || f.Close() != nil {
			t.Fatal("cannot write the context:", err)
		}
	}
	s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nRUN --mount=target=/in test $(cat /in/data* | wc -c) = 2147483648\n")
	during("Sending 9 changed files: 2GiB", func(h *testbed.Host) {
		do(t, h.KillShoal)
		do(t, func(ctx context.Context) error { return h.StartShoal(ctx) })
	})
	s.write(t, "Dockerfile", "FROM "+testbed.WebV2+"\n")
	r := from.Shoal("deploy", "--detach", "--name", "app", s.dir)
	testbed.Must(t, r)
	contains(t, r.Stderr, "the build context of app_web is 2GiB", "Sending 1 changed file: 24B of 2GiB")
}

package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// mixedFile has an image that is built from another build.
const mixedFile = `
name: mix
services:
  base:
    build: {context: ., dockerfile: Dockerfile.base}
    deploy: {replicas: 0}
  web:
    build:
      context: .
      additional_contexts: {base: "service:base"}
    stop_grace_period: 1s
    ports: [{target: 80, published: 8080, mode: host}]
    deploy: {mode: global}
`

// TestImageStores runs built images on engines with both kinds of image store. The first host builds, with the last release.
// The second host has the other kind of store, and is later the only source for two more hosts.
func TestImageStores(t *testing.T) {
	engine := os.Getenv(testbed.EngineEnv)
	if engine == "" {
		t.Skip("needs a second engine: run make test-engine")
	}
	t.Parallel()
	t.Run("built by the machine's engine", func(t *testing.T) { mixImageStores(t, "", engine) })
	t.Run("built by the given engine", func(t *testing.T) { mixImageStores(t, engine, "") })
}

func mixImageStores(t *testing.T, firstEngine, otherEngine string) {
	bed := testbed.Start(t, 4, testbed.WithEngines(firstEngine, otherEngine, firstEngine, otherEngine))
	first, second := bed.Host(0), bed.Host(1)
	usesContainerd := func(h *testbed.Host) bool {
		return strings.Contains(testbed.Must(t, h.EngineDocker("info", "--format", "{{.DriverStatus}}")), "io.containerd.snapshotter")
	}
	if usesContainerd(first) == usesContainerd(second) {
		t.Skip("both engines use the same kind of image store")
	}
	restart := func(h *testbed.Host, binary string) {
		do(t, h.StopShoal)
		h.Install(binary)
		if err := h.StartShoal(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	serve := func(port, version string, hosts ...*testbed.Host) {
		t.Helper()
		for _, h := range hosts {
			testbed.Eventually(t, 3*patience, func() error {
				if got, err := ask(bed.Client().HTTP(), url(h, port)); got != version {
					return fmt.Errorf("%s serves %q, not %s: %w\n%s", h.Name, got, version, err, first.Shoal("node", "ps", "--no-trunc", h.Name).Stdout)
				}
				return nil
			})
		}
	}
	s := stack{dir: t.TempDir(), m: first}
	s.write(t, "compose.yaml", mixedFile)
	s.write(t, "Dockerfile.base", "FROM "+testbed.WebV1+"\nRUN echo base >/base\n")
	s.write(t, "Dockerfile.base.dockerignore", "*")
	up := func(version string) string {
		t.Helper()
		s.write(t, "Dockerfile", "FROM base\nENV VERSION="+version+"\nRUN cp /base /$VERSION\n")
		return testbed.Must(t, first.Shoal("up", "-f", filepath.Join(s.dir, "compose.yaml")))
	}
	nothingRestarts := func(version string) {
		t.Helper()
		web, plain := ids(t, first, "mix_web"), ids(t, first, "plain")
		up(version)
		testbed.Must(t, first.Shoal("service", "update", "--image", testbed.WebV2, "plain"))
		if !maps.Equal(web, ids(t, first, "mix_web")) || !maps.Equal(plain, ids(t, first, "plain")) {
			t.Error("a deployment without changes has replaced tasks")
		}
	}

	testbed.AddImages(t, first)
	restart(first, buildReleased(t))
	testbed.Must(t, first.Shoal("swarm", "init"))
	up("one")
	create(t, first, "--name", "plain", "--mode", "global", "--publish", "mode=host,published=8081,target=80", testbed.WebV2)
	join(t, first, second, "worker")
	serve("8080", "one", second)
	serve("8081", "v2", second)
	nothingRestarts("one")

	// The base has no task, so the second host gets it as a spare copy.
	restart(second, second.ShoalBinary())
	restart(first, second.ShoalBinary())
	shown(t, func() testbed.Result { return second.EngineDocker("image", "ls") }, "shoal.internal/mix/base")
	nothingRestarts("one")
	testbed.Must(t, first.Shoal("node", "update", "--availability", "drain", first.Name))
	contains(t, up("two"), "Building service mix_web on node "+second.Name)
	testbed.Must(t, first.Shoal("node", "update", "--availability", "active", first.Name))
	serve("8081", "v2", first)
	serve("8080", "two", first, second)
	nothingRestarts("two")

	testbed.Must(t, first.Shoal("node", "update", "--availability", "drain", first.Name))
	testbed.Eventually(t, patience, func() error {
		const script = `docker -H unix:///run/docker.sock system prune -af && test -z "$(docker -H unix:///run/docker.sock image ls -q)"`
		return first.Run(t.Context(), "sh", "-c", script).Err()
	})
	testbed.Must(t, first.Shoal("service", "rollback", "mix_web"))
	for _, h := range []*testbed.Host{bed.Host(2), bed.Host(3)} {
		join(t, first, h, "worker")
		serve("8080", "one", second, h)
		serve("8081", "v2", h)
	}
}

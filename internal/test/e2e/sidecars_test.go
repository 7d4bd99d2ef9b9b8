package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// sidecarProject has an app with a volume behind a container that stands for a VPN client, a proxy that the app needs at
// its start, and a log shipper.
const sidecarProject = `
x-quick: &quick
  image: ` + testbed.WebV1 + `
  stop_grace_period: 1s
  deploy: {update_config: {monitor: 300ms}}
services:
  vpn:
    <<: *quick
    command: [sh, -c, "echo '# tunnel' >>/etc/resolv.conf; echo shared >/dev/shm/note; exec sleep 86400"]
    ports: ["8082:80"]
  proxy:
    <<: *quick
    network_mode: service:vpn
    pid: service:vpn
    ipc: service:vpn
    environment: {PORT: "5432"}
    healthcheck: {test: [CMD, webapp, get, "http://127.0.0.1:5432/"], interval: 1h, start_period: 1h, start_interval: 500ms}
  app:
    <<: *quick
    network_mode: service:vpn
    command: [sh, -c, "webapp get http://vpn:5432/ && echo %d >>/data/starts && echo hello >/logs/out && exec webapp"]
    depends_on: {proxy: {condition: service_healthy}}
    volumes: ["data:/data", /logs]
  logs:
    <<: *quick
    volumes_from: ["app:ro"]
volumes: {data: }
`

// sidecarsShareNamespaces checks what only a real engine shows: the shared namespaces and files, and traffic that reaches a sidecar.
func sidecarsShareNamespaces(t *testing.T, m *testbed.Host) {
	project := stack{dir: t.TempDir(), m: m}
	up := func(release int) {
		t.Helper()
		project.write(t, "compose.yaml", fmt.Sprintf(sidecarProject, release))
		testbed.Must(t, m.Shoal("up", "--pull", "never", "-p", "pod", "-f", filepath.Join(project.dir, "compose.yaml")))
	}
	await := func(service, script, want string) {
		t.Helper()
		shown(t, func() testbed.Result { return m.Shoal("exec", "pod_"+service+".1", "sh", "-c", script) }, want)
	}
	const request = "webapp get http://vpn/ >/dev/null && echo served"

	up(1)
	const namespaces = "for n in net pid ipc; do readlink /proc/self/ns/$n; done"
	shared := strings.TrimSpace(testbed.Must(t, m.Shoal("exec", "pod_vpn.1", "sh", "-c", namespaces)))
	await("proxy", namespaces+"; cat /dev/shm/note", shared+"\nshared")
	await("app", "cat /etc/resolv.conf", "# tunnel")
	await("logs", "cat /logs/out && "+request, "hello\nserved")
	testbed.Must(t, m.Shoal("run", "--like", "pod_app", "--", "webapp", "get", "http://127.0.0.1:5432/"))

	vpn, logs := ids(t, m, "pod_vpn"), ids(t, m, "pod_logs")
	up(2)
	if after := ids(t, m, "pod_vpn"); !maps.Equal(vpn, after) {
		t.Errorf("the update of a sidecar replaced its owner: %v, then %v", vpn, after)
	}

	for _, container := range vpn {
		testbed.Must(t, m.EngineDocker("kill", container))
	}
	await("logs", "cat /data/starts && "+request, "1\n2\n2\nserved")
	if after := ids(t, m, "pod_logs"); !maps.Equal(logs, after) {
		t.Errorf("a sidecar that shares no namespace was replaced: %v, then %v", logs, after)
	}
}

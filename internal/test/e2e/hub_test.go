package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"shoal/internal/test/testbed"
)

// hub is the host name of Docker Hub, where the Docker Engine looks for images whose name includes no registry.
const hub = "registry-1.docker.io"

// dockerHub starts a registry that stands in for Docker Hub on the test hosts, and pushes the test image
// under the given names. Commands can then refer to public images, and a name that does not exist is rejected
// as on Docker Hub.
func dockerHub(t *testing.T, bed *testbed.Bed, names ...string) {
	t.Helper()
	outside, dir := bed.Client(), t.TempDir()
	cert, key := selfSigned(t, hub)
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	root := write("cert.pem", string(cert))
	config := write("registry.yml", fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: '%s:443', tls: {certificate: %s, key: %s}}\n",
		dir, outside.IP, root, write("key.pem", string(key))))
	background(t, outside, filepath.Join(dir, "registry.log"), nil, "docker-registry", "serve", config)
	for _, h := range bed.Hosts() {
		// Each test host has its own copy of /etc/hosts and its own mounts, so the real machine is not
		// affected. See the testbed's DESIGN.md.
		testbed.Must(t, h.Run(t.Context(), "sh", "-euc", `echo "$1 $2" >>/etc/hosts; mount --bind "$3" /etc/ssl/certs/ca-certificates.crt`, "hub", outside.IP.String(), hub, root))
	}
	h := bed.Host(0)
	for _, name := range names {
		testbed.Eventually(t, patience, func() error { return h.Push(t.Context(), testbed.WebV1, name) })
		testbed.Must(t, h.EngineDocker("rmi", name))
	}
}

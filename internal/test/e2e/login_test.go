package e2e

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/idp"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// logInFromOutside logs in from another machine, both with a token and as a user, and then uses the cluster with the
// shoal CLI and the Docker CLI.
func logInFromOutside(t *testing.T, h, outside *testbed.Host) {
	home, addr := t.TempDir(), "tcp://"+h.IP.String()+":2376"
	run := func(stdin string, argv ...string) testbed.Result {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		return outside.RunInput(ctx, strings.NewReader(stdin), append([]string{"env", "HOME=" + home}, argv...)...)
	}
	prod := filepath.Join(home, ".shoal", "prod")

	create(t, h, "--name", "web", testbed.WebV1)
	token, _, _ := strings.Cut(testbed.Must(t, h.Shoal("token", "create", "--role", "view", "ci")), "\n")
	contains(t, testbed.Must(t, run(token, "shoal", "login", "--name", "prod", "--token-stdin", addr)), "docker --config "+prod)
	contains(t, testbed.Must(t, run("", "docker", "--config", prod, "service", "ls")), "web")
	// No shoal daemon runs on the client machine, so the command must use the saved login.
	contains(t, testbed.Must(t, run("", "shoal", "service", "ls")), "web")
	refused(t, run("", "docker", "--config", prod, "service", "rm", "web"), "token ci (role view) may not remove service")

	l, err := outside.Listen("tcp", outside.IP.String()+":443")
	if err != nil {
		t.Fatal(err)
	}
	cert, key := selfSigned(t, outside.IP.String())
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	p := idp.StartOn(t, l, pair)
	ca := filepath.Join(home, "ca.pem")
	if err := os.WriteFile(ca, cert, 0o600); err != nil {
		t.Fatal(err)
	}
	p.Person(time.Hour, map[string]any{"sub": "42", "email": "ann@example.com", "groups": []string{"devs"}})
	told := testbed.Must(t, h.Shoal("swarm", "update", "--oidc-issuer", p.URL, "--oidc-client-id", idp.ClientID, "--oidc-ca", ca, "--oidc-role", "group=ops:admin"))
	_, pin, _ := strings.Cut(told, "--pin ")
	pin, _, _ = strings.Cut(pin, " ")
	logIn := []string{"shoal", "login", "--name", "prod", "--oidc", "--oidc-ca", ca, "--pin", pin, addr}
	refused(t, run("", logIn...), "ann@example.com has no role in this cluster: no role mapping matches the groups devs")
	testbed.Must(t, h.Shoal("swarm", "update", "--oidc-role", "group=devs:deploy"))
	testbed.Must(t, run("", logIn...))
	testbed.Must(t, run("", "docker", "--config", prod, "service", "rm", "web"))
	refused(t, run("", "docker", "--config", prod, "node", "rm", h.Name), "ann@example.com (role deploy) may not remove node")
	testbed.Must(t, h.Shoal("swarm", "update", "--oidc-rm"))
	refused(t, run("", "docker", "--config", prod, "service", "ls"), "does not accept logins from")
}

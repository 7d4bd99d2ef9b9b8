package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestStackFromRegistry publishes a stack to a registry that requires a login. It then deploys the stack from
// the registry with a variable value, and with an override file that contains an encrypted secret.
func TestStackFromRegistry(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 0)
	m := bed.Host(0)
	address, err := bed.StartRegistry(t.Context(), aliceOne)
	if err != nil {
		t.Fatal(err)
	}
	s := stack{dir: t.TempDir(), m: m}
	for _, name := range []string{"keys.txt", "regex.yaml"} {
		data, err := os.ReadFile("../../../service/compose/encrypted/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		s.write(t, name, string(data))
	}
	s.write(t, "motd", "costs $5\n")
	s.write(t, "stack.yml", `
services:
  web:
    image: `+testbed.WebV1+`
    environment: ["SEEN=${PRIVATE:-nothing}"]
    configs: [motd]
    secrets: [db]
    deploy: {replicas: "${replicas:-1}", update_config: {monitor: 300ms}}
configs: {motd: {file: motd}}
secrets: {db: {environment: DB}}`)
	s.write(t, "prod.yml", `secrets: {db: !override {file: regex.yaml}}`)
	shoal := func(args ...string) testbed.Result {
		env := []string{"env", "PRIVATE=mine", "DOCKER_CONFIG=" + s.dir, "SOPS_AGE_KEY_FILE=" + s.dir + "/keys.txt", m.ShoalBinary(), "stack"}
		return m.Run(t.Context(), append(env, args...)...)
	}
	refused := func(r testbed.Result, why string) {
		t.Helper()
		if r.Code != 1 || !strings.Contains(r.Stderr, why) {
			t.Fatalf("%+v, want %q", r, why)
		}
	}
	insecure, ref := "--insecure-registry="+address, "oci://"+address+"/team/shop:1.2"

	refused(shoal("publish", "-c", s.dir+"/stack.yml", ref), "add --insecure-registry "+address)
	refused(shoal("publish", "-c", s.dir+"/stack.yml", insecure, ref), "docker login "+address)
	s.write(t, "config.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, address, base64.StdEncoding.EncodeToString([]byte("alice:one"))))
	pinned := strings.TrimSpace(testbed.Must(t, shoal("publish", "-c", s.dir+"/stack.yml", insecure, ref)))
	refused(shoal("deploy", insecure, ref, "--set", "replica=2"), "did you mean replicas?")

	how := []string{insecure, "--set", "replicas=2", "-c", s.dir + "/prod.yml", "--decrypt", "--resolve-image", "never"}
	deployed := shoal(append([]string{"deploy", ref}, how...)...)
	testbed.Must(t, deployed)
	contains(t, deployed.Stderr, "Stack shop from "+pinned, "pass it with --set PRIVATE")
	testbed.Eventually(t, patience, running(t, m, "shop_web", 2))
	for _, id := range ids(t, m, "shop_web") {
		box := inspect(t, m, id)
		root := fmt.Sprintf("/proc/%d/root", box.State.Pid)
		contains(t, testbed.Must(t, m.Run(t.Context(), "cat", root+"/run/secrets/db", root+"/motd")), "password: hunter2", "costs $5")
		if !slices.Contains(box.Config.Env, "SEEN=nothing") {
			t.Errorf("the task has %q", box.Config.Env)
		}
	}
	contains(t, testbed.Must(t, shoal(append([]string{"plan", pinned, "shop"}, how...)...)), "= service shop_web")
}

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/test/testbed"
)

const privilegedStack = `
services:
  web:
    image: none
    cap_add: [SYS_ADMIN]
    configs: [site]
    secrets: [key]
    deploy: {replicas: 0, labels: {team: %s}}
configs:
  site: {file: ./site.conf}
secrets:
  key: {file: ./key.txt}
`

// TestStackRefusedBeforeWriting deploys a privileged service with a limited token. The token may change the service's
// labels, but not its config or secret.
func TestStackRefusedBeforeWriting(t *testing.T) {
	t.Parallel()
	m := testbed.Start(t, 1, testbed.WithoutImages()).Host(0)
	testbed.Must(t, m.Shoal("swarm", "init"))
	s := stack{dir: t.TempDir(), m: m}
	write := func(team, config string) {
		s.write(t, "stack.yml", fmt.Sprintf(privilegedStack, team))
		s.write(t, "site.conf", config)
	}
	write("a", "one")
	s.write(t, "key.txt", "one")
	s.deploy(t, 0, "stack.yml", "shop", "-d")
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("token", "create", "--role", "deploy", "--stack", "shop", "ci")))
	limited := func(args ...string) testbed.Result {
		command := append([]string{"env", "SHOAL_TOKEN=" + token, m.ShoalBinary(), "stack"}, args...)
		return m.Run(t.Context(), append(command, "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), "shop")...)
	}
	configID := func() string {
		return testbed.Must(t, m.Shoal("config", "inspect", "--format", "{{.ID}}", "shop_site"))
	}

	before := configID()
	for _, team := range []string{"a", "b"} {
		write(team, "two")
		plan := limited("plan")
		contains(t, plan.Stdout, "refused: ", "SYS_ADMIN")
		if plan.Code != 1 {
			t.Errorf("the plan exited with %d, want 1", plan.Code)
		}
		refused(t, limited("deploy", "-d"), "SYS_ADMIN")
		if configID() != before {
			t.Error("the refused deployment changed the config")
		}
	}

	write("a", "one")
	s.write(t, "key.txt", "two")
	secretID := func() string {
		return testbed.Must(t, m.Shoal("secret", "inspect", "--format", "{{.ID}}", "shop_key"))
	}
	before = secretID()
	refused(t, limited("deploy", "-d"), "SYS_ADMIN")
	if secretID() != before {
		t.Error("the refused deployment changed the secret")
	}

	s.write(t, "key.txt", "one")
	write("b", "one")
	testbed.Must(t, limited("plan"))
	testbed.Must(t, limited("deploy", "-d"))
}

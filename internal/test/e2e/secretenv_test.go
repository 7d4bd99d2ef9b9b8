package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// hooksProject takes the images of the service and of a hook, and the end of the second pre_start hook.
const hooksProject = `
services:
  web:
    image: %s
    user: "1000"
    environment: {PASSWORD: "secret://password", TEXT: "secret://unlisted"}
    secrets: [password]
    volumes: ["data:/data", /anonymous]
    stop_grace_period: 1m
    deploy: {update_config: {monitor: 1s}}
    pre_start:
      - {image: %s, user: "0", command: chown 1000 /data /anonymous}
      - command: [sh, -c, 'echo pre_start $$PASSWORD >>/data/log; hostname -i >/anonymous/ip; %s']
    post_start:
      - command: [sh, -c, 'echo post_start $$OWN $$(id -u) >>log']
        working_dir: /data
        user: "0"
        environment: {OWN: "secret://password"}
    pre_stop:
      - command: [sh, -c, 'echo pre_stop $$PASSWORD >>/data/log']
volumes: {data: }
secrets:
  password: {driver: exec, driver_opts: {command: cat vault.txt}}
`

// secretVariablesAndHooks follows a secret from a command into the variables of a task and of its hooks.
func secretVariablesAndHooks(t *testing.T, m *testbed.Host) {
	project := stack{dir: t.TempDir(), m: m}
	file := filepath.Join(project.dir, "compose.yaml")
	up := func(password, script string, flags ...string) testbed.Result {
		project.write(t, "vault.txt", password+"\n")
		project.write(t, "compose.yaml", fmt.Sprintf(hooksProject, testbed.WebV1, testbed.WebV2, script))
		return m.Shoal(append([]string{"up", "--pull", "never", "-p", "shop", "-f", file}, flags...)...)
	}
	const allow = "--allow-secret-commands"
	contains(t, up(canary, "true").Stderr, "compose.yaml:23", `"cat vault.txt"`, allow)
	plan := up(canary, "true", allow, "--dry-run").Stdout
	contains(t, plan, "variable PASSWORD gets its value from secret shop_password", `pre_stop hook 1 runs "sh"`)
	first := up(canary, "true", allow)
	testbed.Must(t, first)
	contains(t, first.Stderr, "variable TEXT keeps the text")
	reads(t, m, m, "shop_web", `hostname -i | cmp - /anonymous/ip && echo "$PASSWORD|$TEXT"`, canary+"|secret://unlisted\n")

	container := containerOf(tasks(t, m, "shop_web")[0])
	contains(t, testbed.Must(t, m.Docker("inspect", container)), "PASSWORD="+canary)
	for _, command := range []string{"service inspect shop_web", "explain shop_web", "audit", "stack history shop"} {
		if out := testbed.Must(t, m.Shoal(strings.Fields(command)...)); strings.Contains(out, canary) {
			t.Errorf("%s shows the secret:\n%s", command, out)
		}
	}

	// The hook fails with the new version of the secret, so the update is rolled back to the old one.
	failed := up(canary2, "echo no database; exit 3", allow)
	if failed.Code == 0 {
		t.Error("the deployment has succeeded although a hook has failed")
	}
	contains(t, failed.Stderr+failed.Stdout, "pre_start hook 2: exit code 3: no database")
	start := "pre_start " + canary + "\npost_start " + canary + " 0\n"
	reads(t, m, m, "shop_web", "uniq /data/log", start+"pre_stop "+canary+"\npre_start "+canary2+"\n"+start)

	testbed.Must(t, m.Shoal("down", "-p", "shop", "-f", file))
	testbed.Eventually(t, patience, func() error {
		if left := testbed.Must(t, m.EngineDocker("ps", "--all", "--format", "{{.Names}}")); left != "" {
			return fmt.Errorf("containers are left: %s", left)
		}
		return nil
	})
}

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestOneOffCommands runs one-off commands with a service's spec, both as pre-update commands and manually.
func TestOneOffCommands(t *testing.T) {
	t.Parallel()
	h := testbed.Start(t, 1).Host(0)
	testbed.Must(t, h.Shoal("swarm", "init"))
	testbed.Must(t, h.RunInput(t.Context(), strings.NewReader("hush"), "shoal", "secret", "create", "key", "-"))
	testbed.Must(t, h.Shoal("network", "create", "--driver", "overlay", "back"))
	testbed.Must(t, h.Shoal("service", "create", "--no-resolve-image", "--name", "web", "--network", "back", "--secret", "key", "--env", "STEP=1", "--update-monitor", "100ms",
		"--mount", "source=data,target=/data", "--label", `shoal.before=sh -c 'echo step $STEP | tee -a /data/steps; test $STEP != 2'`, testbed.WebV1))

	first := service(t, h, "web")
	failed := h.Shoal("service", "update", "--env-add", "STEP=2", "web")
	refused(t, failed, "shoal.before failed, so the service was rolled back to its previous spec", "non-zero exit (1)", "| step 2")
	if env := service(t, h, "web").Spec.TaskTemplate.ContainerSpec.Env; !slices.Equal(env, first.Spec.TaskTemplate.ContainerSpec.Env) {
		t.Errorf("after the failure: %v", env)
	}
	if got := strings.Join(history(t, h, "web", "{{.Name}} {{.DesiredState}}"), ", "); got != "web.1 Running, web.before Shutdown, web.before Shutdown" {
		t.Errorf("tasks after the failure: %s", got)
	}
	testbed.Must(t, h.Shoal("service", "update", "--env-add", "STEP=3", "web"))

	noise := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	run := func(args ...string) testbed.Result {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		return h.RunInput(ctx, bytes.NewReader(noise), append([]string{"shoal", "run", "--like", "web"}, args...)...)
	}
	r := run("-e", "STEP=9", "--", "sh", "-c", "cat /data/steps /run/secrets/key; echo $STEP >&2; exit 7")
	const unread = "Warning: standard input has data that the command did not get: add -i to pass it on, or </dev/null to hide this warning\n"
	if r.Code != 7 || r.Stdout != "step 1\nstep 2\nstep 3\nhush" || r.Stderr != "9\n"+unread {
		t.Errorf("a command that fails: %+v", r)
	}
	if got := testbed.Must(t, run("-i", "cat")); got != string(noise) {
		t.Errorf("of %d bytes came back %d", len(noise), len(got))
	}
	if r := run("none-such"); r.Code != 127 || missing(r.Stderr, "none-such") != "" {
		t.Errorf("a command that does not exist: %+v", r)
	}
	tty := h.Run(t.Context(), "script", "-qec", `stty rows 33 cols 77; shoal run --like web -it sh -c 'until [ "$(stty size 2>/dev/null)" = "33 77" ]; do sleep 0.1; done; tty; exit 4'`, "/dev/null")
	if tty.Code != 4 || missing(tty.Stdout, "/dev/pts/") != "" {
		t.Errorf("on a terminal: %+v", tty)
	}

	// A signal must reach the command even if input that the command does not read is queued before it. The
	// same applies when the client is killed.
	const signalled = `rm -f /tmp/out; yes | shoal run --like web -i sh -c 'trap "exit 5" TERM; echo up; sleep 600 & wait' >/tmp/out &
		until test -s /tmp/out; do sleep 0.1; done; kill -%s $!; wait $!`
	for signal, code := range map[string]int{"TERM": 5, "KILL": 137} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		if r := h.Run(ctx, "sh", "-c", strings.ReplaceAll(fmt.Sprintf(signalled, signal), "/tmp/out", filepath.Join(h.Dir(), "out"))); r.Code != code {
			t.Errorf("after SIG%s: %+v", signal, r)
		}
		cancel()
	}
	testbed.Eventually(t, patience, func() error {
		left := h.EngineDocker("ps", "--all", "--format", "{{.Names}}")
		if all := left.Stdout + strings.Join(history(t, h, "web", "{{.Name}}"), " "); left.Code != 0 || strings.Contains(all, "web.run") {
			return fmt.Errorf("left behind: %s%s", all, left.Stderr)
		}
		return nil
	})
}

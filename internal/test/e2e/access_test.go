package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestAccess uses access tokens over every kind of connection: on a manager's socket, from another machine
// with shoal and with the stock Docker CLI, forwarded by a manager that is not the leader, and after a leader
// change.
func TestAccess(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3, testbed.WithoutImages(), testbed.WithFlags("--api-addr", "tcp://0.0.0.0"))
	first, second, third := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, first.Shoal("swarm", "init"))
	for _, h := range []*testbed.Host{second, third} {
		testbed.Must(t, h.Shoal("swarm", "join", "--token", joinToken(t, first, "manager"), first.IP.String()+":2377"))
	}
	converged(t, first, 3)
	token := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(testbed.Must(t, first.Shoal(append([]string{"token", "create"}, args...)...)))
	}
	ci := token("--role", "deploy", "--stack", "shop", "--ttl", "1d", "ci")

	// Use the token as scripts do, with only the API address and the token set.
	run := func(h *testbed.Host, script string, env ...string) testbed.Result {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		return h.Run(ctx, append(append([]string{"env"}, env...), "/bin/sh", "-c", script)...)
	}
	remote := func(h *testbed.Host, secret, command string) testbed.Result {
		return run(bed.Client(), "shoal "+command, "SHOAL_HOST=tcp://"+h.IP.String()+":2376", "SHOAL_TOKEN="+secret)
	}
	const create = "service create -d --no-resolve-image --replicas 0 "
	inShop := "--label com.docker.stack.namespace=shop "
	testbed.Must(t, remote(second, ci, create+inShop+"--name shop_web none"))
	refused(t, remote(second, ci, create+"--name web none"), "token ci (role deploy in stack shop) may not create service web", "label it")
	refused(t, remote(second, ci, create+inShop+"--name shop_root --mount type=bind,source=/var/run/docker.sock,target=/d none"),
		"with mount of /var/run/docker.sock", "--allow bind:/var/run/docker.sock")
	refused(t, remote(second, ci, "node update --availability drain h3"), "may not update node")
	refused(t, remote(second, ci[:len(ci)-4]+"aaaa", "service ls"), "no such token")
	contains(t, testbed.Must(t, remote(third, ci, "can-i update service --stack shop")), "yes")
	refused(t, remote(third, ci, "can-i update service --stack blog"), "may not update service of stack blog")

	// A successful command must not log a denied request in the audit log. Denied requests are logged in
	// order, so waiting for a later denial is enough to check that.
	testbed.Must(t, remote(first, ci, "volume ls"))
	refused(t, remote(first, ci, "policy ls"), "may not read policy")
	refusals := func() testbed.Result { return first.Shoal("audit", "--refused") }
	shown(t, refusals, "may not read policy")
	if log := refusals().Stdout; strings.Contains(log, "trash") {
		t.Errorf("volume ls has asked for the trash:\n%s", log)
	}

	// The local socket allows everything by default, so passing a token there reduces the permissions.
	refused(t, run(second, "shoal service rm shop_web", "SHOAL_TOKEN="+token("--role", "view", "looks")), "may not remove service")
	testbed.Must(t, first.Shoal(append(strings.Fields(create), "--name", "other", "none")...))
	if got := testbed.Must(t, run(second, "shoal service ls --format {{.Name}}", "SHOAL_TOKEN="+ci)); got != "shop_web\n" {
		t.Errorf("services of other stacks are visible: %q", got)
	}

	// The stock Docker CLI sends the token in an HTTP header.
	dir := t.TempDir()
	header, err := json.Marshal(map[string]any{"HttpHeaders": map[string]string{"Authorization": "Bearer " + ci}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "config.json"), header, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(testbed.Must(t, first.Shoal("swarm", "ca"))), 0o600); err != nil {
		t.Fatal(err)
	}
	docker := func(command string) testbed.Result {
		return run(bed.Client(), fmt.Sprintf("docker --config %s -H tcp://%s:2376 --tlsverify --tlscacert %s/ca.pem %s", dir, third.IP, dir, command))
	}
	contains(t, testbed.Must(t, docker("service ls")), "shop_web")
	refused(t, docker("service rm other"), "not found")
	refused(t, docker("run --rm -v /:/host none"), "may not create engine")
	refused(t, docker("ps"), "may not read engine")

	// The token still works after a leader change.
	testbed.Must(t, first.Shoal("token", "create", "--role", "view", "watcher"))
	if err := first.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Eventually(t, patience, func() error { return failure(remote(third, ci, "service ls")) })

	// Removing the token closes its open streams, even on a manager that did not handle the removal.
	events := follow(t, bed.Client(), "docker", "--config", dir, "-H", "tcp://"+third.IP.String()+":2376", "--tlsverify", "--tlscacert", dir+"/ca.pem", "events")
	testbed.Eventually(t, patience, func() error {
		testbed.Must(t, second.Shoal("service", "update", "-d", "--label-add", "at="+time.Now().Format(time.RFC3339Nano), "shop_web"))
		if !strings.Contains(events.text(), "shop_web") {
			return errNotYet
		}
		return nil
	})
	testbed.Must(t, second.Shoal("token", "rm", "ci"))
	select {
	case <-events.done:
	case <-time.After(patience):
		t.Error("the stream outlives its token")
	}
	refused(t, remote(third, ci, "service ls"), "no such token")
	contains(t, testbed.Must(t, second.Shoal("token", "ls")), "looks", "watcher")
}

// failure returns the error of a command, or nil if the command succeeded.
func failure(r testbed.Result) error {
	if r.Code == 0 {
		return nil
	}
	return fmt.Errorf("%v: %s", r.Args, r.Stderr)
}

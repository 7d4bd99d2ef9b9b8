package e2e

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestImport migrates a two-node Docker Swarm to shoal while clients send requests. Like a load balancer, the
// clients try the next node if a node does not respond. No request may fail.
func TestImport(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	h1, h2 := bed.Host(0), bed.Host(1)
	old := func(args ...string) string { t.Helper(); return testbed.Must(t, h1.EngineDocker(args...)) }
	run := func(h *testbed.Host, command string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		return testbed.Must(t, h.Run(ctx, "sh", "-c", command))
	}

	old("swarm", "init", "--advertise-addr", h1.IP.String())
	token := lines(old("swarm", "join-token", "-q", "worker"))[0]
	testbed.Must(t, h2.EngineDocker("swarm", "join", "--token", token, h1.IP.String()+":2377"))
	run(h1, `printf 'a\000\377b\n' | docker -H unix:///run/docker.sock secret create password -`)
	old("node", "update", "--label-add", "disk=big", "h2")
	old("network", "create", "-d", "overlay", "back")
	var creations errgroup.Group // Each command watches its service for five seconds.
	for _, flags := range [][]string{
		{"--name", "web", "--replicas", "2", "--secret", "password", "--publish", "mode=host,target=80,published=8080"},
		{"--name", "db", "--network", "back", "--constraint", "node.labels.disk==big", "--mount", "type=volume,source=data,target=/data"},
	} {
		args := slices.Concat([]string{"service", "create", "--quiet", "--no-resolve-image"}, flags, []string{testbed.WebV1})
		creations.Go(func() error { return h1.EngineDocker(args...).Err() })
	}
	if err := creations.Wait(); err != nil {
		t.Fatal(err)
	}
	container := func(h *testbed.Host, service string) string {
		return strings.TrimSpace(testbed.Must(t, h.EngineDocker("ps", "-q", "--filter", "label=com.docker.swarm.service.name="+service)))
	}
	testbed.Must(t, h2.Exec(t.Context(), nil, container(h2, "db"), "sh", "-c", "echo kept > /data/file"))

	const from = "shoal import --from unix:///run/docker.sock"
	contains(t, run(h1, from), "2 nodes, 2 services", "! service db", "the service moves with node h2, which has its data (data)", "2. h2")
	refused(t, h1.Run(t.Context(), "shoal", "import", "--apply"), "--from is missing")

	clients := balance(t, bed.Client(), url(h1, "8080"), url(h2, "8080"))
	next := regexp.MustCompile(`shoal import .*--join.*`)
	said := run(h1, from+" --apply")
	command := next.FindString(said)
	contains(t, said, "h1 is running in the new cluster", "Next, run this on h2")
	contains(t, testbed.Must(t, h1.Shoal("service", "ls")), "web", "1/1", "0/1 (stopped)")
	contains(t, run(h2, command), "These services are stopped until h2 is running in the new cluster: db", "All nodes have moved.")
	clients(t)

	testbed.Eventually(t, patience, running(t, h1, "web", 2))
	testbed.Eventually(t, patience, running(t, h1, "db", 1))
	if got := testbed.Must(t, h2.Exec(t.Context(), nil, container(h2, "db"), "cat", "/data/file")); got != "kept\n" {
		t.Errorf("the volume has %q", got)
	}
	if got := testbed.Must(t, h2.Exec(t.Context(), nil, container(h2, "web"), "cat", "/run/secrets/password")); got != "a\x00\xffb\n" {
		t.Errorf("the secret has %q", got)
	}
	testbed.Eventually(t, patience, func() error { // Retry because demoting a node takes a moment.
		out := h1.Shoal("node", "inspect", "h2", "--format", "{{.Spec.Role}} {{.Spec.Labels}}")
		if out.Stdout != "worker map[disk:big]\n" {
			return errors.New("h2 is " + out.Stdout + out.Stderr)
		}
		return nil
	})
}

// balance sends requests until the returned function is called. That function fails the test if any request
// got no response from any of the URLs.
func balance(t *testing.T, from *testbed.Host, pages ...string) func(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	client := &http.Client{Transport: &http.Transport{DialContext: from.Dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	var wait sync.WaitGroup
	asked, lost := 0, []string{}
	wait.Go(func() {
		for ; ctx.Err() == nil; asked++ {
			var all error
			for i := range pages {
				_, err := ask(client, pages[(asked+i)%len(pages)])
				if err == nil {
					all = nil
					break
				}
				all = errors.Join(all, err)
			}
			if all != nil {
				lost = append(lost, time.Now().Format("15:04:05.000 ")+all.Error())
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	end := func() { stop(); wait.Wait() }
	t.Cleanup(end)
	return func(t *testing.T) {
		t.Helper()
		end()
		t.Logf("%d requests", asked)
		if len(lost) > 0 || asked == 0 {
			t.Errorf("of %d requests, %d had no answer: %s", asked, len(lost), strings.Join(lost, "\n"))
		}
	}
}

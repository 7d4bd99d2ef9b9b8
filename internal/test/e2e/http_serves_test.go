package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// routeMustServe checks that a service whose route does not serve is never reported as a success. The
// three cases run at the same time, because each waits for a timeout.
func routeMustServe(t *testing.T, h, outside *testbed.Host) {
	client := browser(t, outside, h, nil, false)
	routed := func(name string, more ...string) []string {
		return append([]string{"--name", name, "--label", "shoal.http=" + name + ".test", "--label", "shoal.http.tls=off"}, more...)
	}
	fails := func(words []string, args ...string) {
		r := h.Shoal(args...)
		for _, word := range words {
			if r.Code != 1 || strings.Contains(r.Stdout, "converged") || !strings.Contains(r.Stderr, word) {
				t.Errorf("%v: exit code %d, want 1 and %q\n%s%s", args, r.Code, word, r.Stdout, r.Stderr)
			}
		}
	}
	wrongPort := []string{"port 81", "listens on port 80"}
	rollsBack := []string{"--update-failure-action", "rollback", "--update-order", "start-first", "--rollback-monitor", "3s"}
	create(t, h, routed("label", append(rollsBack, testbed.WebV1)...)...)
	create(t, h, routed("errors", append(rollsBack, testbed.WebV1)...)...)
	for _, page := range []string{"http://label.test/", "http://errors.test/"} {
		testbed.Eventually(t, patience, func() error { _, err := ask(client, page); return err })
	}

	ctx, stop := context.WithCancel(t.Context())
	var clients, cases sync.WaitGroup
	clients.Go(func() {
		for range notify.Every(ctx, 50*time.Millisecond) {
			if _, err := ask(client, "http://label.test/"); err != nil {
				t.Errorf("a wrong port has interrupted the service: %v", err)
				return
			}
		}
	})
	clients.Go(func() {
		for range notify.Every(ctx, 20*time.Millisecond) {
			_, _ = ask(client, "http://errors.test/") // The new version answers with errors.
		}
	})
	cases.Go(func() {
		args := routed("new", "--no-resolve-image", "--label", "shoal.http.port=81", testbed.WebV1)
		fails(wrongPort, append([]string{"service", "create"}, args...)...)
	})
	cases.Go(func() { fails(wrongPort, "service", "update", "--label-add", "shoal.http.port=81", "label") })
	cases.Go(func() {
		// The monitor period only has to outlast the detection: the update ends when it has failed.
		fails([]string{"5xx"}, "service", "update", "--update-monitor", "1m", "--env-add", "STATUS=500", "errors")
	})
	cases.Wait()
	stop()
	clients.Wait()

	if port, ok := service(t, h, "label").Spec.Labels["shoal.http.port"]; ok || len(tasks(t, h, "label")) != 1 {
		t.Errorf("after the rollback, the port is %q and the tasks are %v", port, tasks(t, h, "label"))
	}
	if _, err := ask(client, "http://errors.test/"); err != nil {
		t.Errorf("after the rollback: %v", err)
	}
	contains(t, testbed.Must(t, h.Shoal("http", "ls")), wrongPort...)
	contains(t, h.Shoal("doctor").Stdout, "service new")

	update(t, h, "--update-monitor", "300ms", "--label-add", "shoal.http.port=80", "new")
	testbed.Eventually(t, patience, func() error {
		if said := h.Shoal("service", "explain", "new").Stdout; strings.Contains(said, "port 81") {
			return fmt.Errorf("the corrected route still has a problem: %s", said)
		}
		_, err := ask(client, "http://new.test/")
		return err
	})
}

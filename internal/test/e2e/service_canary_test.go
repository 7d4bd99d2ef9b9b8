package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestCanary tests canaries that a user promotes, and canaries that are promoted or removed automatically.
func TestCanary(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	t.Run("manual", func(t *testing.T) { manualCanary(t, bed) })
	t.Run("automatic", func(t *testing.T) { automaticCanary(t, bed) })
}

// manualCanary runs a canary next to the current version of a service, routes requests to it by percentage and
// by header, and then promotes it. Changes that were made to the canary must be kept, and no request may
// fail.
func manualCanary(t *testing.T, bed *testbed.Bed) {
	h1, h2 := bed.Host(0), bed.Host(1)
	create(t, h1, "--name", "web", "--replicas", "2", "--publish", "8080:80", "--label", "shoal.http=web.test", "--label", "shoal.http.tls=off",
		"--update-delay", "0s", testbed.WebV1)
	port, site := url(h2, "8080"), "http://web.test/"
	plain := &http.Client{Transport: &http.Transport{DialContext: bed.Client().Dial, DisableKeepAlives: true}, Timeout: patience}
	named := browser(t, bed.Client(), h2, nil, true)
	testbed.Eventually(t, patience, func() error { _, err := ask(named, site); return err })
	// fresh sends n requests and returns how many of them the canary answered.
	fresh := func(c *http.Client, page string, n int) (count int) {
		for range n {
			version, err := ask(c, page)
			if err != nil {
				t.Errorf("%s: %v", page, err)
			}
			if version == "v2" {
				count++
			}
		}
		return count
	}
	steady := startLoadEvery(t, bed.Client(), port, longLoadInterval)

	testbed.Must(t, h1.Shoal("service", "update", "--quiet", "--no-resolve-image", "--canary", "20%", "--image", testbed.WebV2, "web"))
	const n = 400 // With this many requests, a 20% share is between 40 and 120 requests in all but one of a billion runs.
	for _, way := range []struct {
		c    *http.Client
		page string
	}{{plain, port}, {named, site}} {
		if got := fresh(way.c, way.page, n); got < n/10 || got > n*3/10 {
			t.Errorf("%s: the new version answered %d of %d requests, want a fifth", way.page, got, n)
		}
	}

	testbed.Must(t, h1.Shoal("service", "update", "--quiet", "--canary", "header:X-Preview=yes", "web"))
	for value, want := range map[string]string{"yes": "v2", "no": "v1"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, site, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Preview", value)
		resp, err := named.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if got := resp.Header.Get("X-Version"); got != want {
			t.Errorf("X-Preview: %s gets %s, want %s", value, got, want)
		}
		_ = resp.Body.Close()
	}
	if got := fresh(plain, port, 20); got != 0 {
		t.Errorf("without a header, the new version answered %d of 20 requests", got)
	}

	testbed.Must(t, h1.Shoal("service", "update", "--quiet", "--env-add", "SINCE=then", "--limit-memory", "100M", "web"))
	testbed.Must(t, h1.Shoal("service", "update", "--quiet", "--promote", "web"))
	if task := service(t, h1, "web").Spec.TaskTemplate; !slices.Contains(task.ContainerSpec.Env, "SINCE=then") || task.Resources.Limits.MemoryBytes != 100<<20 {
		t.Errorf("the promotion has undone other changes: %+v, %+v", task.ContainerSpec.Env, task.Resources)
	}
	if got := fresh(plain, port, 20) + fresh(named, site, 20); got != 40 {
		t.Errorf("the new version answered %d of 40 requests after it was promoted", got)
	}
	if r := h1.Shoal("service", "inspect", "web-canary"); r.Err() == nil {
		t.Error("web-canary is still there")
	}
	steady.unharmed(t)
}

// automaticCanary checks that a canary that is too slow is removed automatically, and that a healthy
// canary is promoted automatically.
func automaticCanary(t *testing.T, bed *testbed.Bed) {
	h := bed.Host(0)
	create(t, h, "--name", "auto", "--label", "shoal.http=auto.test", "--label", "shoal.http.tls=off",
		"--constraint", "node.hostname=="+h.Name, testbed.WebV1)
	c := browser(t, bed.Client(), h, nil, true)
	testbed.Eventually(t, patience, func() error { _, err := ask(c, "http://auto.test/"); return err })
	canary := func(args ...string) {
		t.Helper()
		testbed.Must(t, h.Shoal(slices.Concat([]string{"service", "update", "--quiet", "--no-resolve-image", "--image", testbed.WebV2, "--canary", "100%"}, args, []string{"auto"})...))
	}
	daemon, err := h.API()
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	ended := func() error {
		_, _, err := daemon.ServiceInspectWithRaw(t.Context(), "auto-canary", swarm.ServiceInspectOptions{})
		if errdefs.IsNotFound(err) {
			return nil
		}
		// A canary can only be evaluated after it has received a few requests.
		_, requestErr := ask(c, "http://auto.test/slow?ms=300")
		return errors.Join(errors.New("auto-canary is still there"), err, requestErr)
	}

	canary("--canary-latency", "100ms")
	testbed.Eventually(t, patience, ended)
	if s := service(t, h, "auto"); s.UpdateStatus == nil || !strings.Contains(s.UpdateStatus.Message, "requests took longer than 100ms") {
		t.Errorf("update status %+v", s.UpdateStatus)
	}
	// The reverse proxy learns of the removal after the managers, but before the canary's task is stopped.
	testbed.Eventually(t, patience, func() error {
		if left := containers(t, h, "com.docker.swarm.service.name=auto-canary"); len(left) > 0 {
			return fmt.Errorf("the canary still has the containers %v", left)
		}
		return nil
	})
	if version, err := ask(c, "http://auto.test/"); err != nil || version != "v1" {
		t.Errorf("%s, %v, want the version of before", version, err)
	}

	canary("--canary-for", "1s")
	testbed.Must(t, h.Shoal("service", "update", "--quiet", "--env-add", "SINCE=then", "auto"))
	testbed.Eventually(t, patience, ended)
	if env := service(t, h, "auto").Spec.TaskTemplate.ContainerSpec.Env; !slices.Contains(env, "SINCE=then") {
		t.Errorf("the promotion has undone other changes: %v", env)
	}
	if version, err := ask(c, "http://auto.test/"); err != nil || version != "v2" {
		t.Errorf("%s, %v, want the new version", version, err)
	}
}

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// runsNoContainer returns an error if the engine of a host runs a container of a service.
func runsNoContainer(h *testbed.Host, service string) error {
	left, err := lives(h, service)
	if len(left) > 0 {
		return fmt.Errorf("%s still runs containers of %s: %v", h.Name, service, left)
	}
	return err
}

// scaleToZero leaves a service idle until it has been scaled to zero replicas. A client that then
// connects through any node, from outside the cluster or from another task, must wait for the first replica
// to start and then be served. The client container runs on the first host, on the network "back".
func scaleToZero(t *testing.T, bed *testbed.Bed, client string) {
	h1, h2 := bed.Host(0), bed.Host(1)
	create(t, h1, "--name", "web", "--network", "back", "--publish", "8080:80", "--stop-grace-period", "1s",
		"--label", "shoal.autoscale=0-3", "--label", "shoal.idle=10s", testbed.WebV1)
	asleep := func() error {
		if s := service(t, h1, "web"); *s.Spec.Mode.Replicated.Replicas > 0 {
			return errors.New("web is not scaled to zero")
		}
		return errors.Join(runsNoContainer(h1, "web"), runsNoContainer(h2, "web"))
	}
	testbed.Eventually(t, patience, asleep)
	shown(t, func() testbed.Result { return h1.Shoal("explain", "web") }, "scaled to zero: the next connection starts a task")

	get := func(h *testbed.Host) error {
		transport := &http.Transport{DialContext: bed.Client().Dial, DisableKeepAlives: true}
		_, err := ask(&http.Client{Transport: transport, Timeout: patience}, url(h, "8080"))
		return err
	}

	// In each round, all clients connect at the same time.
	var took []time.Duration
	for range rounds(t, 2) {
		start := time.Now()
		var clients sync.WaitGroup
		for _, h := range bed.Hosts() {
			for range 5 {
				clients.Go(func() {
					if err := get(h); err != nil {
						t.Errorf("by %s: %v", h.Name, err)
					}
				})
			}
		}
		clients.Go(func() {
			if _, err := inside(h1, client, "wait", "http://web/"); err != nil {
				t.Errorf("by its name: %v", err)
			}
		})
		clients.Wait()
		took = append(took, time.Since(start))
		testbed.Must(t, h1.Shoal("service", "scale", "-d", "web=0"))
		testbed.Eventually(t, patience, asleep)
	}
	slices.Sort(took)
	t.Logf("clients that started the first task were all served after %s (median of %d)", took[len(took)/2].Round(time.Millisecond), len(took))

	// A node whose daemon is down cannot hold connections for a service with zero replicas, but its clients
	// must be served once the daemon is back.
	if err := h2.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- get(h2) }()
	do(t, startShoal(h2))
	if err := <-served; err != nil {
		t.Errorf("a client that came while the daemon was down: %v", err)
	}

	testbed.Must(t, h1.Shoal("service", "stop", "web"))
	testbed.Eventually(t, patience, func() error {
		if err := get(h2); err == nil || !strings.Contains(err.Error(), "refused") {
			return fmt.Errorf("a stopped service is to refuse clients: %v", err)
		}
		return nil
	})
}

// slowWake checks that clients of a service with zero replicas wait for a first task that is slow to
// start listening. The clients connect through a published port, a reverse proxy route and the service's
// name. The services and the client container run on the given host.
func slowWake(t *testing.T, h, outside *testbed.Host, client string) {
	web := &http.Client{Transport: &http.Transport{DialContext: outside.Dial, DisableKeepAlives: true}, Timeout: patience}
	services := map[string][]string{
		"port":  {"--publish", "8082:80"},
		"route": {"--label", "shoal.http=late.test", "--label", "shoal.http.tls=off"},
		"name":  {"--network", "back", "--publish", "8081:80"},
	}
	slow := []string{
		"--detach", "--env", "START_DELAY=7s", "--stop-grace-period", "1s", "--label", "shoal.autoscale=0-1",
		"--constraint", "node.hostname==" + h.Name,
	}
	for name, args := range services {
		create(t, h, slices.Concat(slow, args, []string{"--name", name, testbed.WebV1})...)
	}
	for name := range services {
		testbed.Eventually(t, patience, running(t, h, name, 1))
	}
	// wait until the service has listened on its port once
	testbed.Eventually(t, patience, func() error { _, err := ask(web, url(h, "8081")); return err })
	testbed.Must(t, h.Shoal("service", "scale", "-d", "port=0", "route=0", "name=0"))
	for name := range services {
		testbed.Eventually(t, patience, func() error { return runsNoContainer(h, name) })
	}
	var clients sync.WaitGroup
	get := func(what, host, port string) {
		clients.Go(func() {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url(h, port), nil)
			if err != nil {
				t.Error(err)
				return
			}
			r.Host = host
			response, err := web.Do(r)
			if err != nil {
				t.Errorf("by its %s: %v", what, err)
				return
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				t.Errorf("by its %s: %s", what, response.Status)
			}
		})
	}
	get("port", "", "8082")
	get("route", "late.test", "80")
	clients.Go(func() {
		if _, err := inside(h, client, "wait", "http://name/"); err != nil {
			t.Errorf("by its name: %v", err)
		}
	})
	clients.Wait()
}

package e2e

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestHeldConnections tests clients that must wait while their service has no running task, on two nodes.
func TestHeldConnections(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	h1 := bed.Host(0)
	t.Run("restart", func(t *testing.T) { httpWaitsForRestart(t, bed) }) // This part needs nodes without other tasks.
	testbed.Must(t, h1.Shoal("network", "create", "-d", "overlay", "back"))
	create(t, h1, "--name", "other", "--network", "back", "--constraint", "node.hostname=="+h1.Name, testbed.WebV1)
	client := containerOf(tasks(t, h1, "other")[0])
	subtestsAtOnce(t, map[string]func(*testing.T){
		"scale to zero": func(t *testing.T) { scaleToZero(t, bed, client) },
		"slow wake":     func(t *testing.T) { slowWake(t, h1, bed.Client(), client) },
	})
}

// httpWaitsForRestart checks that a website with one replica and a volume loses no requests on any node
// during an update or while its volume is moved. After a crash, requests must wait for the restart. A stopped
// service must return status 503 immediately.
func httpWaitsForRestart(t *testing.T, bed *testbed.Bed) {
	const site = "http://site.test/"
	h1, h2 := bed.Host(0), bed.Host(1)
	create(t, h1, "--name", "site", "--label", "shoal.http=site.test", "--label", "shoal.http.tls=off", "--publish", "8099:80",
		"--mount", "type=volume,src=site_data,dst=/data", "--env", "START_DELAY=500ms", "--update-monitor", "1s", testbed.WebV1)

	var loads []*load
	for _, h := range bed.Hosts() {
		if status, text, _ := page(t, browser(t, bed.Client(), h, nil, false), site); status != http.StatusOK || !strings.Contains(text, " 169.254.") {
			t.Errorf("by %s, the task does not see the router's range: %d %s", h.Name, status, text)
		}
		loads = append(loads, startLoadEvery(t, bed.Client(), url(h, "8099"), longLoadInterval))
		for _, keep := range []bool{false, true} {
			loads = append(loads, startBrowserLoad(t, browser(t, bed.Client(), h, nil, keep), site))
		}
	}
	target := h2
	if testbed.Must(t, h2.Docker("ps", "-q")) != "" {
		target = h1
	}
	testbed.Must(t, h1.Shoal("volume", "move", "site_data", target.Name))
	update(t, h1, "--env-add", "VERSION=v7", "site")
	for _, l := range loads {
		testbed.Eventually(t, patience, l.met("v7"))
		testbed.Eventually(t, patience, l.steady)
		l.unharmed(t)
	}

	c := browser(t, bed.Client(), h1, nil, true)
	crashing := strings.TrimSpace(testbed.Must(t, target.EngineDocker("ps", "-q")))
	if status, text, _ := page(t, c, site+"crash"); status != http.StatusBadGateway {
		t.Errorf("the request that crashes the task: %d %s", status, text)
	}
	// Wait until the container has exited. An exiting process closes its sockets one at a time, so it can
	// still receive a request until its listener is closed, and the reverse proxy must not retry such a
	// request.
	testbed.Must(t, target.EngineDocker("wait", crashing))
	if status, text, _ := page(t, c, site); status != http.StatusOK {
		t.Errorf("right after the crash: %d %s", status, text)
	}

	testbed.Must(t, h1.Shoal("service", "stop", "site"))
	began := time.Now()
	if status, text, _ := page(t, c, site); status != http.StatusServiceUnavailable || time.Since(began) > 2*time.Second {
		t.Errorf("a stopped service, after %s: %d %s", time.Since(began), status, text)
	}
}

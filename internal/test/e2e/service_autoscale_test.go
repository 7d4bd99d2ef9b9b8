package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const scaledFile = `
version: "3.8"
services:
  web:
    image: ` + testbed.WebV1 + `
    stop_grace_period: 1s
    ports: ["8080:80"]
    deploy:
      replicas: 1
      resources: {limits: {cpus: "0.1"}}
      labels: {shoal.autoscale: 1-3, shoal.autoscale.cpu: 50%, shoal.autoscale.cooldown: 5s}
`

// TestAutoscale makes a task use its full CPU limit. The service must scale up by one task on the other host,
// keep that task when the stock Docker CLI deploys the same file again, and scale down after the load ends.
func TestAutoscale(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	m, w := bed.Host(0), bed.Host(1)
	testbed.Must(t, m.Shoal("swarm", "init", "--advertise-addr", m.IP.String()))
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("swarm", "join-token", "-q", "worker")))
	testbed.Must(t, w.Shoal("swarm", "join", "--token", token, m.IP.String()+":2377"))
	s := stack{dir: t.TempDir(), m: m}
	s.write(t, "stack.yml", scaledFile)
	file := filepath.Join(s.dir, "stack.yml")
	testbed.Must(t, m.Docker("stack", "deploy", "--resolve-image", "never", "-c", file, "app"))
	testbed.Eventually(t, patience, func() error {
		if out := testbed.Must(t, m.Shoal("explain", "app_web")); !strings.Contains(out, "of the limit of 0.1 cores, target 50%") {
			return fmt.Errorf("the autoscaler does not see an idle task:\n%s", out)
		}
		return nil
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.Shoal("explain", "app_web").Stdout)
		}
	})

	ctx, stop := context.WithTimeout(t.Context(), patience)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	start := time.Now()
	load.Go(func() {
		r := m.Run(ctx, m.ShoalBinary(), "exec", "app_web.1", "sh", "-c", "while [ ! -e /idle ]; do :; done")
		if err := r.Err(); err != nil {
			t.Errorf("the load ended early: %v", err)
		}
	})
	testbed.Eventually(t, patience, running(t, m, "app_web", 2))
	t.Logf("the second task ran %s after the load began", time.Since(start).Round(100*time.Millisecond))
	served(t, bed.Client(), url(w, "8080"), 2)

	contains(t, testbed.Must(t, m.Shoal("stack", "plan", "--resolve-image", "never", "-c", file, "app")),
		"the service has 2 replicas: it is autoscaled by shoal.autoscale=1-3, and the value 1 in the Compose file is only the initial number")
	before := s.tasks(t)
	r := m.Docker("stack", "deploy", "--resolve-image", "never", "-c", file, "app")
	testbed.Must(t, r)
	contains(t, r.Stdout+r.Stderr, "service app_web has 2 replicas, not 1")
	if after := s.tasks(t); len(before) != 2 || fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("deploying the file again changed the tasks from %v to %v", before, after)
	}

	testbed.Must(t, m.Shoal("exec", "app_web.1", "touch", "/idle"))
	testbed.Eventually(t, patience, running(t, m, "app_web", 1))
	contains(t, testbed.Must(t, m.Shoal("service", "inspect", "--pretty", "app_web")), "from 2 to 1", "1 replicas were enough for")
	contains(t, testbed.Must(t, m.Docker("events", "--since", fmt.Sprint(start.Unix()), "--until", "0s", "--filter", "type=service")),
		"autoscale.reason=CPU ", "replicas.new=2")
	contains(t, testbed.Must(t, m.Shoal("service", "history", "app_web")), "created with image")
}

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// joinAll joins all other hosts to the first host's swarm, managers first and then workers.
func joinAll(t testing.TB, bed *testbed.Bed, managers int) {
	t.Helper()
	first := bed.Host(0)
	for i, h := range bed.Hosts()[1:] {
		role := "worker"
		if i+1 < managers {
			role = "manager"
		}
		token := strings.TrimSpace(testbed.Must(t, first.Shoal("swarm", "join-token", "-q", role)))
		testbed.Must(t, h.Shoal("swarm", "join", "--token", token, first.IP.String()+":2377"))
	}
}

// alarms returns the lines of a host's logs that say that a node, a session or a leader was lost.
func alarms(t testing.TB, h *testbed.Host) (found []string) {
	t.Helper()
	files, err := h.Logs()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			for _, words := range []string{"node is gone", "node is down", "session lost", "leader lost", "no longer the leader"} {
				if strings.Contains(line, words) {
					found = append(found, line)
				}
			}
		}
	}
	return found
}

// TestSlowLinks runs a cluster with a round-trip time of 500 ms and 5% packet loss in each direction. No node
// may be taken out of load balancing or marked down, no session may end, and the leader must not change. A
// host that really fails must still be detected. SHOAL_SOAK multiplies the number of changes made during the
// test.
func TestSlowLinks(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3, testbed.WithoutImages())
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	for i, h := range bed.Hosts() { // each packet passes through two of these links
		if err := h.Slow(testbed.Link{Delay: 125 * time.Millisecond, Loss: 0.025, Seed: uint64(i + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	testbed.Must(t, h1.Shoal("swarm", "init"))
	joinAll(t, bed, 3)
	want := map[string]string{"h1": "Ready Leader", "h2": "Ready Reachable", "h3": "Ready Reachable"}
	hasRoles(t, h1, want)
	before := map[string]int{}
	for _, h := range bed.Hosts() {
		before[h.Name] = len(alarms(t, h))
	}

	began := time.Now()
	for i := range 3 * rounds(t, 1) {
		testbed.Must(t, h2.Shoal("node", "update", "--label-add", fmt.Sprint("round=", i), h3.Name))
	}
	t.Logf("watched for %s", time.Since(began).Round(time.Second))
	for _, h := range bed.Hosts() {
		if lines := alarms(t, h)[before[h.Name]:]; len(lines) > 0 {
			t.Errorf("%s:\n%s", h.Name, strings.Join(lines, ""))
		}
	}

	if err := h3.LinkDown(); err != nil {
		t.Fatal(err)
	}
	began = time.Now()
	want["h3"] = "Down Unreachable"
	hasRoles(t, h1, want)
	t.Logf("a lost host is down after %s", time.Since(began).Round(100*time.Millisecond))
}

// BenchmarkIdleBytes prints the network traffic of an idle worker, summed over both directions and including
// Ethernet headers. Each worker runs a task with a published port. The benchmark takes nine minutes for each
// kind of cluster, so use -benchtime 1x.
func BenchmarkIdleBytes(b *testing.B) {
	const (
		settle  = 3 * time.Minute // connections that the setup has opened send a ping each second for two minutes
		measure = 6 * time.Minute // long enough for several heartbeats and several WireGuard handshakes
		month   = 30 * 24 * time.Hour
	)
	for _, kind := range []struct {
		name string
		init []string
	}{{"plain", nil}, {"wireguard", []string{"--wireguard"}}} {
		b.Run(kind.name, func(b *testing.B) {
			bed := testbed.Start(b, 3)
			h1 := bed.Host(0)
			workers := map[string]*testbed.Host{"usual": bed.Host(1), "metered": bed.Host(2)}
			testbed.Must(b, h1.Shoal(append([]string{"swarm", "init"}, kind.init...)...))
			joinAll(b, bed, 1)
			testbed.Must(b, h1.Shoal("node", "update", "--label-add", "shoal.metered=true", workers["metered"].Name))
			create(b, h1, "--name", "web", "--mode", "global", "--publish", "8080:80", testbed.WebV1)
			time.Sleep(settle)
			count := func() map[string]uint64 {
				bytes := map[string]uint64{}
				for name, h := range workers {
					n, err := h.Traffic()
					if err != nil {
						b.Fatal(err)
					}
					bytes[name] = n.Sent + n.Received
				}
				return bytes
			}
			before, alarmsOfSetup := count(), len(alarms(b, h1))
			for b.Loop() {
				time.Sleep(measure)
			}
			for name, bytes := range count() {
				b.ReportMetric(float64(bytes-before[name])/b.Elapsed().Seconds()*month.Seconds()/1e6, name+"-MB/month")
			}
			if lines := alarms(b, h1)[alarmsOfSetup:]; len(lines) > 0 {
				b.Errorf("nodes were not idle:\n%s", strings.Join(lines, ""))
			}
		})
	}
}

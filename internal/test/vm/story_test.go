//go:build vm

package vm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// webURL is the published port of the service web, whose task runs in the guest.
	webURL = "http://" + GuestIP + ":8080/"
	// curlAPI starts a request to the guest's API. Under emulation, curl starts much faster than the CLI.
	curlAPI     = "curl --silent --show-error --fail-with-body --unix-socket /run/shoal.sock"
	memoryLimit = 64 << 20
)

// publishedPort checks that a service answers a client on another host, and sees the client's IP address.
func (s *story) publishedPort(t *testing.T) {
	s.must(t, "shoal swarm init --advertise-addr "+GuestIP)
	s.must(t, "shoal network create --driver overlay --opt encrypted private")
	s.must(t, fmt.Sprintf("shoal service create --quiet --no-resolve-image --name web --constraint node.role==manager "+
		"--network private --publish 8080:80 --limit-memory %d %s", memoryLimit, testbed.WebV1))
	eventually(t, func() error { return s.serves(webURL, "v1") })

	answer, err := s.peer.Get(webURL)
	if err != nil {
		t.Fatal(err)
	}
	if answer.ClientIP() != PeerIP {
		t.Errorf("the task sees the client %s, want %s", answer.ClientIP(), PeerIP)
	}
}

// serves checks that the given version of the test image answers a request from the peer.
func (s *story) serves(url, version string) error {
	answer, err := s.peer.Get(url)
	if err == nil && answer.Version != version {
		err = fmt.Errorf("%s answers with version %q, want %s", url, answer.Version, version)
	}
	return err
}

// limitAndMetrics checks that the task's cgroup has the memory limit, and that the daemon reads the kernel's
// metrics of the task and of its published port.
func (s *story) limitAndMetrics(t *testing.T) {
	// Only cgroup v2 has this file.
	limit := s.must(t, "cat /sys/fs/cgroup/system.slice/docker-*.scope/memory.max")
	if limit != strconv.Itoa(memoryLimit) {
		t.Errorf("memory.max is %s, want %d", limit, memoryLimit)
	}
	eventually(t, func() error {
		page, err := s.guest.Run(curlAPI + " http://shoal/metrics | grep -e ^shoal_task_ -e ^shoal_port_")
		if err != nil {
			return err
		}
		if got := metric(page, "shoal_task_memory_limit_bytes"); got != memoryLimit {
			return fmt.Errorf("the metric of the memory limit is %v, want %d:\n%s", got, memoryLimit, page)
		}
		for _, name := range []string{
			"shoal_task_memory_working_set_bytes", "shoal_task_cpu_seconds_total", "shoal_task_processes",
			"shoal_task_network_receive_bytes_total", "shoal_port_connections_opened_total", "shoal_port_transmit_bytes_total",
		} {
			if metric(page, name) <= 0 {
				return fmt.Errorf("%s is missing or zero:\n%s", name, page)
			}
		}
		return nil
	})
}

// metric returns the first value of a metric with labels in Prometheus' text format, or 0 if it has none.
func metric(page, name string) float64 {
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, name+"{") {
			fields := strings.Fields(line)
			value, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
			return value
		}
	}
	return 0
}

// update checks that no request fails during a start-first update.
func (s *story) update(t *testing.T) {
	updated := make(chan error, 1)
	go func() {
		_, err := s.guest.Run("shoal service update --quiet --no-resolve-image --update-order start-first --image " + testbed.WebV2 + " web")
		updated <- err
	}()
	for requests := 1; ; requests++ {
		if answer, err := s.peer.Get(webURL); err != nil || answer.Version == "" {
			t.Errorf("request %d during the update: answer %q, error %v", requests, answer.Body, err)
		}
		select {
		case err := <-updated:
			if err == nil {
				err = s.serves(webURL, "v2")
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d requests during the update", requests)
			return
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// twoNodes adds the peer as a worker, with a task of its own. It checks the routing mesh and the encrypted
// network in both directions, and that `shoal doctor` finds no failure.
func (s *story) twoNodes(t *testing.T) {
	token := s.must(t, "shoal swarm join-token --quiet worker")
	testbed.Must(t, s.peer.Shoal("swarm", "join", "--advertise-addr", PeerIP, "--token", token, GuestIP+":2377"))
	s.must(t, "shoal service create --quiet --no-resolve-image --name remote --constraint node.role==worker "+
		"--network private --publish 8081:80 "+testbed.WebV1)
	s.checkTraffic(t)

	if link := s.must(t, "ip -details link show dev shoalwg"); !strings.Contains(link, " wireguard ") {
		t.Errorf("the guest does not use the kernel's WireGuard:\n%s", link)
	}
	t.Log(s.must(t, "shoal doctor"))
}

// checkTraffic checks that each node reaches the task on the other node through its own published port, and
// that the tasks reach each other by name through WireGuard.
func (s *story) checkTraffic(t *testing.T) {
	t.Helper()
	eventually(t, func() error { return s.serves("http://"+PeerIP+":8080/", "v2") })
	eventually(t, func() error {
		return s.prints("curl --silent --show-error --max-time 20 http://"+GuestIP+":8081/", "version: v1")
	})
	eventually(t, func() error {
		return s.prints("docker exec $(docker ps --quiet --filter name=web) webapp get http://remote/", `"version":"v1"`)
	})

	// The answer needs many packets of the full size, which are lost if an MTU is wrong.
	const size = 200_000
	before := s.sentEncrypted(t)
	eventually(t, func() error {
		remote := strings.TrimSpace(testbed.Must(t, s.peer.EngineDocker("ps", "--quiet", "--filter", "name=remote")))
		result := s.peer.Exec(t.Context(), nil, remote, "webapp", "get", fmt.Sprintf("http://web/bytes?n=%d", size))
		if result.Code != 0 || len(result.Stdout) != size {
			return fmt.Errorf("the peer's task got %d of %d bytes, with exit code %d: %s", len(result.Stdout), size, result.Code, result.Stderr)
		}
		return nil
	})
	if sent := s.sentEncrypted(t) - before; sent < size {
		t.Errorf("WireGuard sent %d bytes for an answer of %d bytes", sent, size)
	}
}

// prints checks that a command in the guest succeeds, and that its output contains want.
func (s *story) prints(line, want string) error {
	out, err := s.guest.Run(line)
	if err == nil && !strings.Contains(out, want) {
		err = fmt.Errorf("%s: the output does not contain %q:\n%s", line, want, out)
	}
	return err
}

// sentEncrypted returns how many bytes the guest's WireGuard interface has sent.
func (s *story) sentEncrypted(t *testing.T) int {
	t.Helper()
	sent, err := strconv.Atoi(s.must(t, "cat /sys/class/net/shoalwg/statistics/tx_bytes"))
	if err != nil {
		t.Fatal(err)
	}
	return sent
}

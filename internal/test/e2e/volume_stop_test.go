package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// rowWriterScript appends rows to a volume, and acknowledges each row in a directory that all hosts share. It ignores
// SIGTERM. After its stop signal, it waits for a second and writes 20 more rows, as a database finishes its work.
const rowWriterScript = `touch /data/rows /shared/$1.acked
n=$(wc -l </data/rows)
echo "$NODE $n $(wc -l </shared/$1.acked)" >>/shared/$1.starts
row() { n=$((n + 1)); echo $n >>/data/rows && echo $n >>/shared/$1.acked; }
mkfifo /tmp/silent
trap 'isStopping=1' INT
while [ -z "$isStopping" ]; do row $1; read -t 0.1 <>/tmp/silent; done
sleep 1
for i in $(seq 20); do row $1; done
echo $NODE >>/shared/$1.finished`

// rowWriters has the labels of each writer's volume. Service and volume have the same name.
var rowWriters = map[string]string{
	"ha":     "volume-label=" + api.HALabel + "=true",
	"copies": "volume-label=" + api.CopiesLabel + "=2,volume-label=" + api.FailoverLabel + "=1s",
}

// orderlyStop is one way to stop a home node, and to start it again after the failover.
type orderlyStop struct {
	stop, start func(*testing.T, *testbed.Host)
}

// stoppedCluster is a manager and two workers, between which the writers fail over.
type stoppedCluster struct {
	manager     *testbed.Host
	home, spare *testbed.Host
	shared      string
}

// TestOrderlyStops requires that a failover after an orderly stop has every acknowledged row.
func TestOrderlyStops(t *testing.T) {
	t.Parallel()
	engine := orderlyStop{
		stop:  func(t *testing.T, h *testbed.Host) { do(t, h.StopEngine) },
		start: func(t *testing.T, h *testbed.Host) { do(t, h.StartEngine) },
	}
	shutdown := orderlyStop{
		stop: func(t *testing.T, h *testbed.Host) {
			do(t, h.StopEngine)
			do(t, h.StopShoal)
			do(t, h.Crash)
			do(t, func(context.Context) error { return h.LinkDown() })
		},
		start: func(t *testing.T, h *testbed.Host) {
			do(t, func(context.Context) error { return h.LinkUp() })
			do(t, h.Boot)
		},
	}
	slowNeighbor := orderlyStop{
		stop: func(t *testing.T, h *testbed.Host) {
			testbed.Must(t, h.EngineDocker("run", "--detach", "--network", "none", "--env", "IGNORE_TERM=1", "--stop-timeout", "20", testbed.WebV1))
			shutdown.stop(t, h)
		},
		start: shutdown.start,
	}
	// Parallel subtests would queue behind all other tests, and then wait on an idle machine.
	for name, stop := range map[string]orderlyStop{"engine": engine, "shutdown": shutdown, "slow neighbor": slowNeighbor} {
		t.Run(name, func(t *testing.T) {
			bed := swarmOf(t, 1, 2)
			c := &stoppedCluster{manager: bed.Host(0), home: bed.Host(1), spare: bed.Host(2), shared: t.TempDir()}
			c.deploy(t)
			for range rounds(t, 1) {
				c.failOverAfter(t, stop)
			}
		})
	}
}

// TestPackageOrderlyStops is like TestOrderlyStops, with systemd and the units of the packages.
func TestPackageOrderlyStops(t *testing.T) {
	packages := os.Getenv(packagesEnv)
	if packages == "" {
		t.Skip("installs packages: make test-packages")
	}
	debian := newDebian(t)
	sh := func(script string) func(*testing.T, *testbed.Host) {
		return func(t *testing.T, h *testbed.Host) { machine{Host: h}.sh(t, script) }
	}
	// The engine stays off after the boot, so that the writers fail over.
	reboot := orderlyStop{stop: rebootWithoutEngine, start: sh("systemctl enable --now docker.socket docker")}
	// Until the engine has exited, its socket accepts connections that get no answer.
	engine := orderlyStop{
		stop:  sh("systemctl mask --runtime docker; systemctl stop docker; systemctl stop docker.socket"),
		start: sh("systemctl unmask --runtime docker; systemctl start docker"),
	}
	for name, stop := range map[string]orderlyStop{"engine": engine, "reboot": reboot, "live-restore": reboot} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newStoppedMachines(t, debian, packages, name == "live-restore")
			c.deploy(t)
			if name == "live-restore" {
				c.keepsWriters(t, "systemctl restart docker")
			}
			c.keepsWriters(t, "systemctl restart shoal")
			for range rounds(t, 1) {
				c.failOverAfter(t, stop)
			}
		})
	}
}

func newStoppedMachines(t *testing.T, debian testbed.Debian, packages string, hasLiveRestore bool) *stoppedCluster {
	platform, err := release.PlatformOf("linux", runtime.GOARCH)
	if err != nil {
		t.Fatal(err)
	}
	shared := t.TempDir()
	_, hosts := testbed.StartMachines(t, 3, debian, packages, shared)
	for i, h := range hosts {
		m := machine{Host: h}
		checkIsolated(t, m)
		if hasLiveRestore {
			m.sh(t, `echo 'DOCKER_OPTS=--live-restore' >>/etc/default/docker; systemctl restart docker`)
		}
		m.sh(t, "dpkg -i "+filepath.Join(packages, release.FileName(release.Number, platform, release.Deb)))
		testbed.Eventually(t, patience, func() error { return m.EngineDocker("version").Err() })
		testbed.AddImages(t, h)
		if i == 0 {
			m.sh(t, ownSocket+"shoal swarm init")
		} else {
			join(t, hosts[0], h, "worker")
		}
	}
	return &stoppedCluster{manager: hosts[0], home: hosts[1], spare: hosts[2], shared: shared}
}

func rebootWithoutEngine(t *testing.T, h *testbed.Host) {
	before, err := h.BootID()
	if err != nil {
		t.Fatal(err)
	}
	m := machine{Host: h}
	m.sh(t, "systemctl disable docker docker.socket")
	m.try("systemctl reboot") // The shutdown may kill the command.
	testbed.Eventually(t, patience, func() error {
		if now, err := h.BootID(); err != nil || now == before {
			return fmt.Errorf("%s has not rebooted", h.Name)
		}
		return h.Booted(t.Context())
	})
}

func (c *stoppedCluster) deploy(t *testing.T) {
	if err := os.WriteFile(filepath.Join(c.shared, "write.sh"), []byte(rowWriterScript), 0o600); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, c.manager.Shoal("node", "update", "--availability", "drain", c.manager.Name))
	testbed.Must(t, c.manager.Shoal("node", "update", "--availability", "pause", c.spare.Name))
	for name, labels := range rowWriters {
		create(t, c.manager, "--name", name, "--env", "NODE={{.Node.Hostname}}", "--stop-signal", "SIGINT", "--no-healthcheck",
			"--mount", fmt.Sprintf("src=%s,dst=/data,%s", name, labels),
			"--mount", "type=bind,dst=/shared,src="+c.shared, "--label", "shoal.no-home=/shared",
			testbed.WebV1, "sh", "/shared/write.sh", name)
	}
	testbed.Must(t, c.manager.Shoal("node", "update", "--availability", "active", c.spare.Name))
	c.awaitReplicas(t)
}

func (c *stoppedCluster) awaitReplicas(t *testing.T) {
	for name := range rowWriters {
		volumeIs(t, c.manager, name, func(v api.VolumeStatus) bool {
			return v.Node == c.home.Name && len(v.Copies) == 1 && v.Copies[0].Node == c.spare.Name && !v.Copies[0].At.IsZero()
		})
	}
}

func (c *stoppedCluster) linesOf(file string) []string {
	text, _ := os.ReadFile(filepath.Join(c.shared, file)) // The file is missing until a writer has added a line.
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
}

// keepsWriters requires that a command on the home node stops no writer.
func (c *stoppedCluster) keepsWriters(t *testing.T, command string) {
	machine{Host: c.home}.sh(t, command)
	since := time.Now()
	volumeIs(t, c.manager, "ha", func(v api.VolumeStatus) bool { return len(v.Copies) == 1 && v.Copies[0].At.After(since) })
	for name := range rowWriters {
		if starts, finished := c.linesOf(name+".starts"), c.linesOf(name+".finished"); len(starts) != 1 || len(finished) > 0 {
			t.Fatalf("%q has stopped the writer %s: starts %q, exits %q", command, name, starts, finished)
		}
	}
}

func (c *stoppedCluster) failOverAfter(t *testing.T, s orderlyStop) {
	earlier := map[string]int{}
	for name := range rowWriters {
		earlier[name] = len(c.linesOf(name + ".starts"))
	}
	s.stop(t, c.home)
	for name := range rowWriters {
		var starts []string
		testbed.Eventually(t, patience, func() error {
			if starts = c.linesOf(name + ".starts"); len(starts) == earlier[name] {
				return fmt.Errorf("the writer %s has not failed over: %q", name, starts)
			}
			return nil
		})
		var node string
		var found, acknowledged int
		if _, err := fmt.Sscan(starts[earlier[name]], &node, &found, &acknowledged); err != nil {
			t.Fatal(err)
		}
		if node != c.spare.Name || found < acknowledged {
			t.Fatalf("the writer %s has started on %s with %d of %d rows: %q", name, node, found, acknowledged, starts)
		}
		if finished := c.linesOf(name + ".finished"); len(finished) != earlier[name] {
			t.Fatalf("the writer %s has finished its work %d times in %d stops", name, len(finished), earlier[name])
		}
		t.Logf("stop %d: %s continues on %s with all %d rows", earlier[name], name, node, acknowledged)
	}
	s.start(t, c.home)
	c.home, c.spare = c.spare, c.home
	c.awaitReplicas(t)
}

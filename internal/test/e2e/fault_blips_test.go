package e2e

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	shortestBlip = 200 * time.Millisecond
	longestBlip  = 10 * time.Second
	// webStart is how long a task of the movable service "web" takes to start serving requests. A shorter
	// network outage is over before the replacement task is ready.
	webStart = 3 * time.Second
)

// TestBlips briefly interrupts the network of workers and managers. Tasks that cannot run on another node
// must keep their containers. Other tasks may stop only when a replacement task is serving requests. A soak
// run causes 200 outages per unit of SHOAL_SOAK.
func TestBlips(t *testing.T) {
	t.Parallel()
	if os.Getenv(soakEnv) == "" {
		c := newBlipCluster(t, 1, 2)
		c.blip(1, 2*time.Second)
		c.blip(0, 2*time.Second)
		c.blip(2, 8*time.Second)
		c.check()
		return
	}
	for _, size := range []struct{ managers, workers int }{{1, 2}, {3, 1}} {
		t.Run(fmt.Sprintf("%d managers", size.managers), func(t *testing.T) {
			t.Parallel()
			c := newBlipCluster(t, size.managers, size.workers)
			rnd, _ := seeded(t)
			for range 100 * soakFactor(t) {
				// The outage length is drawn from a log-uniform distribution, because the cluster makes most
				// decisions in the first seconds of an outage.
				length := float64(shortestBlip) * math.Pow(float64(longestBlip/shortestBlip), rnd.Float64())
				c.blip(rnd.IntN(len(c.bed.Hosts())), time.Duration(length))
			}
			c.check()
		})
	}
}

func soakFactor(t *testing.T) (n int) {
	if _, err := fmt.Sscan(os.Getenv(soakEnv), &n); err != nil {
		t.Fatalf("%s: %v", soakEnv, err)
	}
	return n
}

// blipCluster is a test cluster with a global service, a database with a volume on the last host, and a
// service whose tasks can move between nodes.
type blipCluster struct {
	t      *testing.T
	bed    *testbed.Bed
	agents []map[string]life // The containers of the global service, indexed by host.
	db     map[string]life
}

func newBlipCluster(t *testing.T, managers, workers int) *blipCluster {
	c := &blipCluster{t: t, bed: swarmOf(t, managers, workers)}
	h1, last := c.bed.Host(0), c.bed.Host(managers+workers-1)
	// Keep a long task history because the check method needs every container that has run.
	testbed.Must(t, h1.Shoal("swarm", "update", "--task-history-limit", "1000"))
	create(t, h1, "--name", "agent", "--mode", "global", testbed.WebV1)
	create(t, h1, "--name", "db", "--publish", "8081:80", "--mount", "type=volume,src=data,dst=/data",
		"--constraint", "node.hostname=="+last.Name, testbed.WebV1)
	create(t, h1, "--name", "web", "--publish", "8080:80", "--replicas", fmt.Sprint(managers+workers),
		"--env", "START_DELAY="+webStart.String(), testbed.WebV1)
	for _, h := range c.bed.Hosts() {
		c.agents = append(c.agents, mustLive(t, h, "agent"))
	}
	c.db = mustLive(t, last, "db")
	return c
}

// blip drops all packets of a host for the given duration, and waits until the cluster has recovered.
func (c *blipCluster) blip(host int, length time.Duration) {
	t, h := c.t, c.bed.Host(host)
	t.Logf("%s: %s is silent for %s", time.Now().Format(time.TimeOnly), h.Name, length.Round(time.Millisecond))
	rules := fmt.Sprintf(`add table inet blip
		flush table inet blip
		add set inet blip links { type ifname; flags timeout; }
		add chain inet blip in { type filter hook prerouting priority -500; }
		add chain inet blip out { type filter hook postrouting priority 500; }
		add rule inet blip in iifname @links drop
		add rule inet blip out oifname @links drop
		add element inet blip links { "eth0" timeout %dms }
		`, length.Milliseconds())
	testbed.Must(t, h.RunInput(t.Context(), strings.NewReader(rules), "nft", "-f", "-"))
	time.Sleep(length)
	testbed.Eventually(t, patience, c.recovered)

	hosts := c.bed.Hosts()
	for i, h := range hosts {
		untouched(t, h, "agent", c.agents[i])
	}
	untouched(t, hosts[len(hosts)-1], "db", c.db)
	if t.Failed() {
		t.FailNow()
	}
}

// recovered returns an error unless all tasks are reported as running and the database responds through every node.
func (c *blipCluster) recovered() error {
	r := c.bed.Host(0).Shoal("service", "ls", "--format", "{{.Name}} {{.Replicas}}")
	n := len(c.bed.Hosts())
	if want := fmt.Sprintf("agent %d/%[1]d\ndb 1/1\nweb %[1]d/%[1]d\n", n); r.Stdout != want {
		return fmt.Errorf("services: %q, want %q: %v", r.Stdout, want, r.Err())
	}
	for _, h := range c.bed.Hosts() {
		if _, err := answers(c.bed.Client(), url(h, "8081"), 1); err != nil {
			return err
		}
	}
	return nil
}

// webRun records when one container of the movable service "web" started and stopped.
type webRun struct {
	name, slot string
	start, end time.Time // end is zero while the container is running.
}

func (r webRun) servesAt(at time.Time) bool {
	return r.start.Add(webStart).Before(at) && (r.end.IsZero() || r.end.After(at))
}

// check verifies that whenever a container stopped, another container of the same slot was already serving requests.
func (c *blipCluster) check() {
	runs := c.webRuns()
	replaced, discarded := 0, 0
	for _, r := range runs {
		if r.end.IsZero() {
			continue
		}
		i := slices.IndexFunc(runs, func(o webRun) bool { return o.slot == r.slot && o.servesAt(r.end) })
		switch {
		case i < 0:
			c.t.Errorf("%s was stopped at %s, when no other task of its slot served", r.name, r.end.Format(time.StampMilli))
		case runs[i].start.After(r.start):
			replaced++
		default:
			discarded++
		}
	}
	c.t.Logf("%d tasks were replaced, and %d replacements were discarded", replaced, discarded)
}

func (c *blipCluster) webRuns() (runs []webRun) {
	t := c.t
	for _, h := range c.bed.Hosts() {
		engine := dialed(t, h.Engine)
		ofWeb := filters.NewArgs(filters.Arg("label", "com.docker.swarm.service.name=web"))
		list, err := engine.ContainerList(t.Context(), container.ListOptions{All: true, Filters: ofWeb})
		if err != nil {
			t.Fatal(err)
		}
		for _, listed := range list {
			in := inspect(t, h, listed.ID)
			r := webRun{name: in.Name, slot: strings.Split(in.Name, ".")[1]}
			r.start, r.end = parseEngineTime(t, in.State.StartedAt), parseEngineTime(t, in.State.FinishedAt)
			if !r.start.IsZero() {
				runs = append(runs, r)
			}
		}
	}
	return runs
}

func parseEngineTime(t *testing.T, text string) time.Time {
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

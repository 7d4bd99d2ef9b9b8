package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const patroniPassword = "example"

// patroniCluster is examples/postgres-ha on three managers with systemd, as the project "db".
type patroniCluster struct {
	testing.TB
	nodes  []machine
	client *testbed.Host
	debian testbed.Patroni
}

// TestPatroniExample takes examples/postgres-ha through the loss of the primary's host, a reboot of all nodes and an
// update, while a client writes.
func TestPatroniExample(t *testing.T) {
	if os.Getenv("SHOAL_ALL_PROJECTS") == "" {
		t.Skip("runs for several minutes: make test-projects")
	}
	c := startPatroniCluster(t)
	writer := c.startWriter()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"loss of the primary's host", func() { c.losePrimaryHost(writer) }},
		{"reboot of all nodes", c.rebootAll},
		{"update", c.updateAll},
	} {
		step.run()
		result := writer.verify()
		t.Logf("%s: %d rows acknowledged so far, longest time without a commit %s", step.name, result.acknowledged, result.downtime)
		if len(result.lost) > 0 {
			t.Fatalf("%s: these acknowledged rows are lost: %v", step.name, result.lost)
		}
	}
}

// BenchmarkPatroniFailover kills the host of the primary of examples/postgres-ha under load. Downtime is the longest time
// between two commits, and its target is 30 s.
func BenchmarkPatroniFailover(b *testing.B) {
	c := startPatroniCluster(b)
	writer := c.startWriter()
	var downtimes []time.Duration
	var result patroniResult
	for b.Loop() {
		c.losePrimaryHost(writer)
		result = writer.verify()
		downtimes = append(downtimes, result.downtime)
	}
	slices.Sort(downtimes)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(downtimes[len(downtimes)/2].Seconds(), "median-downtime-s")
	b.ReportMetric(slices.Max(downtimes).Seconds(), "max-downtime-s")
	b.ReportMetric(float64(result.acknowledged), "rows-acknowledged")
	b.ReportMetric(float64(len(result.lost)), "rows-lost")
}

func startPatroniCluster(t testing.TB) *patroniCluster {
	debian, err := testbed.MakePatroni(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	binary := testbed.Binary(t)
	bed, hosts := testbed.StartMachines(t, 3, rootWithSystemd(t), source, filepath.Dir(binary))
	c := &patroniCluster{TB: t, client: bed.Client(), debian: debian}
	for i, h := range hosts {
		m := machine{Host: h, client: c.client}
		c.nodes = append(c.nodes, m)
		checkIsolated(t, m)
		m.sh(t, fmt.Sprintf(`install '%s' /usr/bin/shoal
			sed 's|@BINDIR@|/usr/bin|' '%s/packaging/shoal.service' >/etc/systemd/system/shoal.service
			systemctl enable --now shoal`, binary, source))
		testbed.Eventually(t, patience, func() error { return m.EngineDocker("version").Err() })
		if err := debian.Import(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			c.sh("shoal swarm init")
		} else {
			m.sh(t, ownSocket+"shoal swarm join --token "+c.sh("shoal swarm join-token -q manager")+" "+hosts[0].IP.String())
		}
	}
	t.Cleanup(c.logFailure)
	t.Log(c.sh(fmt.Sprintf(`cp -r '%s/examples/postgres-ha' /root/db; cd /root/db
		echo %s >db_password.txt
		echo 'services: {primary: {ports: ["0.0.0.0:5432:5432"]}}' >compose.override.yaml
		shoal up -f compose.yaml -f compose.override.yaml --timeout 5m 2>&1`, source, patroniPassword)))
	c.awaitMembers()
	// This command uses the name that applications use.
	c.sh("shoal exec db_primary.1 -- env PGPASSWORD=" + patroniPassword + " psql -h primary -c 'CREATE TABLE written (id int PRIMARY KEY)'")
	return c
}

// rootWithSystemd returns a copy of this machine if it has systemd. Otherwise it installs Debian with mmdebstrap.
func rootWithSystemd(t testing.TB) testbed.Debian {
	if _, err := os.Stat("/sbin/init"); err == nil {
		return testbed.ThisSystem()
	}
	return newDebian(t)
}

func (c *patroniCluster) sh(script string) string {
	c.Helper()
	return c.nodes[0].sh(c, ownSocket+script)
}

func (c *patroniCluster) logFailure() {
	if !c.Failed() {
		return
	}
	for _, m := range c.nodes {
		if r := m.try(ownSocket + "shoal stack ps --no-trunc db; shoal logs --tail 40 db 2>&1"); r.Err() == nil {
			c.Log(r.Stdout)
			return
		}
	}
}

// await is testbed.Eventually for conditions that start processes, and may take minutes.
func (c *patroniCluster) await(condition func() error) {
	c.Helper()
	testbed.Eventually(c, maintenanceTime, func() error {
		err := condition()
		if err != nil {
			time.Sleep(2 * time.Second)
		}
		return err
	})
}

// awaitMembers waits until each node has a healthy member of etcd and of PostgreSQL, and both standbys stream.
func (c *patroniCluster) awaitMembers() {
	c.Helper()
	c.await(func() error {
		for _, name := range []string{"db_etcd", "db_postgres"} {
			r := c.nodes[0].try(ownSocket + "shoal service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' " + name)
			if missing(r.Stdout, "h1 Running", "h2 Running", "h3 Running") != "" {
				return fmt.Errorf("the tasks of %s: %s%s", name, r.Stdout, r.Stderr)
			}
		}
		r := c.query("SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming' ORDER BY 1")
		if r.Stdout != "async\nsync\n" {
			return fmt.Errorf("the standbys: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// psql returns the command line of a client that connects through a node.
func (c *patroniCluster) psql(through machine) []string {
	target := fmt.Sprintf("host=%s user=postgres password=%s connect_timeout=3", through.IP, patroniPassword)
	return c.debian.Command("/usr/bin/psql", "-qAtX", "-v", "ON_ERROR_STOP=1", "-d", target)
}

func (c *patroniCluster) query(sql string) testbed.Result {
	return c.client.Run(c.Context(), append(c.psql(c.nodes[0]), "-c", sql)...)
}

// losePrimaryHost kills the primary's host, and brings it back after the writer has committed on another host.
func (c *patroniCluster) losePrimaryHost(writer *patroniWriter) {
	member := strings.TrimSpace(testbed.Must(c, c.query("SELECT pg_read_file('/etc/hostname')")))
	replica := "db_" + strings.Replace(member, "-", ".", 1)
	name := c.sh("shoal service ps -f desired-state=running -f name=" + replica + " --format '{{.Node}}' db_postgres")
	i := slices.IndexFunc(c.nodes, func(m machine) bool { return m.Name == name })
	if i < 0 {
		c.Fatalf("the primary %s runs on %q", member, name)
	}
	lost := c.nodes[i]
	boot := lost.sh(c, bootIDs)
	if err := lost.LinkDown(); err != nil {
		c.Fatal(err)
	}
	lost.try("systemctl reboot --force --force") // This kills all processes of the test machine, including the command.
	writer.awaitCommits()
	c.awaitNewBoot(lost, boot)
	if err := lost.LinkUp(); err != nil {
		c.Fatal(err)
	}
	c.awaitMembers()
}

func (c *patroniCluster) awaitNewBoot(m machine, before string) {
	c.await(func() error {
		if now, err := m.BootID(); err != nil || now == before {
			return fmt.Errorf("%s has not rebooted", m.Name)
		}
		return nil
	})
}

func (c *patroniCluster) rebootAll() {
	var boots []string
	for _, m := range c.nodes {
		boots = append(boots, m.sh(c, bootIDs))
	}
	c.await(func() error { return c.nodes[0].try(ownSocket + "shoal node reboot --all --dry-run").Err() })
	c.Log(c.sh("shoal node reboot --all --yes --detach --timeout 3m"))
	c.await(func() error {
		return c.nodes[0].try(ownSocket + "shoal swarm maintenance | grep State: | grep -v running").Err()
	})
	contains(c, c.sh("shoal swarm maintenance"), "State: completed")
	for i, m := range c.nodes {
		if m.sh(c, bootIDs) == boots[i] {
			c.Fatalf("%s has not rebooted", m.Name)
		}
	}
	c.awaitMembers()
}

// updateAll asks to replace all members at once, and requires that two of each service run whenever it looks.
func (c *patroniCluster) updateAll() {
	names := []string{"db_etcd", "db_postgres"}
	for _, name := range names {
		c.sh("shoal service update --detach --force --update-parallelism 0 " + name)
	}
	c.await(func() error {
		for _, name := range names {
			states := c.sh("shoal service ps -f desired-state=running --format '{{.CurrentState}}' " + name)
			if strings.Count(states, "Running") < 2 {
				c.Fatalf("more than one member of %s is down:\n%s", name, states)
			}
		}
		states := c.sh("shoal service inspect --format '{{json .UpdateStatus}}' " + strings.Join(names, " "))
		if strings.Count(states, `"completed"`) != len(names) {
			return fmt.Errorf("the updates: %s", states)
		}
		return nil
	})
	c.awaitMembers()
}

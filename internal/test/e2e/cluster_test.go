package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// swarmOf creates a cluster on the first host and joins the other hosts to it, managers first and then workers.
func swarmOf(t *testing.T, managers, workers int, opts ...testbed.Option) *testbed.Bed {
	t.Helper()
	bed := testbed.Start(t, managers+workers, opts...)
	testbed.Must(t, bed.Host(0).Shoal("swarm", "init"))
	for i := 1; i < managers+workers; i++ {
		role := "manager"
		if i >= managers {
			role = "worker"
		}
		join(t, bed.Host(0), bed.Host(i), role)
	}
	return bed
}

func join(t testing.TB, to, h *testbed.Host, role string) {
	t.Helper()
	cluster, err := dialed(t, to.API).SwarmInspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	token := map[string]string{"manager": cluster.JoinTokens.Manager, "worker": cluster.JoinTokens.Worker}[role]
	testbed.Must(t, h.Shoal("swarm", "join", "--token", token, to.IP.String()+":2377"))
}

// listNodes returns the nodes as a manager lists them. Tests poll this list, and a request costs far less than a command.
func listNodes(h *testbed.Host) ([]swarm.Node, error) {
	api, err := h.API()
	if err != nil {
		return nil, err
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return api.NodeList(ctx, swarm.NodeListOptions{})
}

// roles returns each node's state and role in the words of "node ls", such as "Ready Leader".
func roles(h *testbed.Host) (map[string]string, error) {
	nodes, err := listNodes(h)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, n := range nodes {
		role := format.Title(n.Status.State)
		switch m := n.ManagerStatus; {
		case m == nil:
		case m.Leader:
			role += " Leader"
		default:
			role += " " + format.Title(m.Reachability)
		}
		out[n.Description.Hostname] = strings.TrimSpace(role)
	}
	return out, nil
}

// listsRoles is like hasRoles, and also checks that "node ls" shows these states and roles.
func listsRoles(t *testing.T, h *testbed.Host, want map[string]string) {
	t.Helper()
	hasRoles(t, h, want)
	var rows []string
	for name, role := range want {
		rows = append(rows, name+" "+role)
	}
	shown(t, func() testbed.Result {
		return h.Shoal("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}")
	}, rows...)
}

// hasRoles waits until a manager lists the nodes with these states and roles.
func hasRoles(t *testing.T, h *testbed.Host, want map[string]string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		got, err := roles(h)
		if err != nil {
			return err
		}
		for name, role := range want {
			if got[name] != role {
				return fmt.Errorf("%s is %q, want %q (all: %v)", name, got[name], role, got)
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("nodes %v, want %v", got, want)
		}
		return nil
	})
}

// TestMembership lets nodes join, change their roles, fail, leave and be cloned.
func TestMembership(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3)
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, h1.Shoal("swarm", "init"))
	joinAfterBadTokens(t, h1, h2)
	join(t, h1, h3, "worker")
	hasRoles(t, h1, map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready", h3.Name: "Ready"})
	refused(t, h2.Shoal("node", "ls"), "Worker nodes can't be used")

	create(t, h1, "--name", "web", "--replicas", "3", testbed.WebV1)
	before := tasks(t, h1, "web")

	t.Run("promotion", func(t *testing.T) {
		testbed.Must(t, h1.Shoal("node", "promote", h2.Name, h3.Name))
		listsRoles(t, h3, map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready Reachable", h3.Name: "Ready Reachable"})
	})
	t.Run("any manager will do", func(t *testing.T) {
		testbed.Must(t, h3.Shoal("service", "update", "-q", "--label-add", "by=h3", "web"))
		if got := testbed.Must(t, h2.Shoal("service", "inspect", "--format", "{{.Spec.Labels.by}}", "web")); strings.TrimSpace(got) != "h3" {
			t.Errorf("h2 says %q of what was written on h3", got)
		}
		testbed.Eventually(t, patience, func() error {
			if r := h2.Shoal("service", "logs", "web"); strings.Count(r.Stdout, "listening") != 3 {
				return fmt.Errorf("logs by a follower: %s%s", r.Stdout, r.Stderr)
			}
			return nil
		})
	})
	t.Run("the leader is killed", func(t *testing.T) { killLeader(t, bed) })

	// From here on, h1 is the manager that has won the election.
	h1 = leaderAmong(t, bed.Hosts())
	followers := slices.DeleteFunc(slices.Clone(bed.Hosts()), func(h *testbed.Host) bool { return h == h1 })
	h2, h3 = followers[0], followers[1]
	t.Run("demoting the leader hands over", func(t *testing.T) {
		testbed.Must(t, h1.Shoal("node", "demote", h1.Name))
		testbed.Eventually(t, patience, func() error {
			got, err := roles(h2)
			if err != nil {
				return err
			}
			if got[h1.Name] != "Ready" || !strings.Contains(got[h2.Name]+got[h3.Name], "Leader") {
				return fmt.Errorf("%v", got)
			}
			if _, err := os.Stat(filepath.Join(h1.DataDir(), "raft")); err == nil {
				return fmt.Errorf("%s was demoted, but keeps its raft log", h1.Name)
			}
			return nil
		})
	})
	t.Run("the last manager stays", func(t *testing.T) {
		testbed.Must(t, h2.Shoal("node", "demote", h3.Name))
		hasRoles(t, h2, map[string]string{h1.Name: "Ready", h2.Name: "Ready Leader", h3.Name: "Ready"})
		refused(t, h2.Shoal("node", "demote", h2.Name), "last manager")
		refused(t, h2.Shoal("swarm", "leave"), "Removing the last manager")
		refused(t, h2.Shoal("node", "rm", h3.Name), "is not down")
		refused(t, h2.Shoal("node", "rm", "--force", h2.Name), "must be demoted")
	})
	t.Run("no task was touched", func(t *testing.T) {
		after := map[string]swarm.Task{}
		for _, task := range tasks(t, h2, "web") {
			after[task.ID] = task
		}
		for _, task := range before {
			now, ok := after[task.ID]
			if !ok || now.Status.ContainerStatus == nil || now.Status.ContainerStatus.PID != task.Status.ContainerStatus.PID {
				t.Errorf("task %s of slot %d was replaced by a change of roles", task.ID, task.Slot)
			}
		}
	})
	t.Run("a host is lost", func(t *testing.T) { loseWorker(t, h2, h1) })
	t.Run("leaving", func(t *testing.T) {
		testbed.Must(t, h3.Shoal("swarm", "leave"))
		testbed.Eventually(t, patience, running(t, h2, "web", 3))
		hasRoles(t, h2, map[string]string{h1.Name: "Ready", h2.Name: "Ready Leader", h3.Name: "Down"})
		testbed.Must(t, h2.Shoal("node", "rm", h3.Name))
		if out := testbed.Must(t, h3.EngineDocker("ps", "-aq")); strings.TrimSpace(out) != "" {
			t.Errorf("containers left on a host that left: %s", out)
		}
	})
	t.Run("a worker is cloned", func(t *testing.T) { cloneWorker(t, h2, h1, h3) })
}

// joinAfterBadTokens joins h2 to the cluster of h1 as a worker, after several attempts that must be refused.
func joinAfterBadTokens(t *testing.T, h1, h2 *testbed.Host) {
	addr := h1.IP.String() + ":2377"
	worker := strings.TrimSpace(testbed.Must(t, h1.Shoal("swarm", "join-token", "-q", "worker")))
	testbed.Must(t, h1.Shoal("swarm", "join-token", "--rotate", "worker"))
	current := strings.TrimSpace(testbed.Must(t, h1.Shoal("swarm", "join-token", "-q", "worker")))
	parts := strings.Split(current, "-")
	otherRoot := strings.Join([]string{parts[0], parts[1], strings.Repeat("1", len(parts[2])), parts[3]}, "-")

	for name, tt := range map[string]struct{ token, addr, says string }{
		"rotated":       {worker, addr, "no longer valid"},
		"other cluster": {otherRoot, addr, "join token is for another cluster"},
		"half":          {current[:20], addr, "invalid join token"},
		"empty":         {"x", addr, "invalid join token"},
		"nobody there":  {current, h1.IP.String() + ":2378", "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			refused(t, h2.Shoal("swarm", "join", "--token", tt.token, tt.addr), tt.says)
			refused(t, h2.Shoal("swarm", "leave"), "not part of a swarm")
		})
	}
	testbed.Must(t, h2.Shoal("swarm", "join", "--token", current, addr))
	refused(t, h2.Shoal("swarm", "join", "--token", current, addr), "already part of a swarm")
}

// loseWorker kills the whole host of a worker in a cluster of three nodes. Its task of the service "web" is
// replaced on another node. When the host comes back, it is ready again and does not run its old task.
func loseWorker(t *testing.T, manager, lost *testbed.Host) {
	if n := len(mustLive(t, lost, "web")); n != 1 {
		t.Fatalf("%d of 3 tasks run on one of 3 hosts, want 1", n)
	}
	id := nodeID(t, lost)

	// Disconnect the network too: a host without power does not respond at all, but the kernel of a crashed
	// test host still would.
	crashed := time.Now()
	if err := lost.LinkDown(); err != nil {
		t.Fatal(err)
	}
	do(t, lost.Crash)
	testbed.Eventually(t, patience, func() error {
		for _, task := range tasks(t, manager, "web") {
			if task.NodeID == id {
				return fmt.Errorf("task %s is still on the lost host", task.ID)
			}
		}
		return running(t, manager, "web", 3)()
	})
	t.Logf("all tasks ran elsewhere %s after the host was lost", time.Since(crashed).Round(time.Millisecond))

	if err := lost.LinkUp(); err != nil {
		t.Fatal(err)
	}
	do(t, lost.StartEngine)
	do(t, startShoal(lost))
	testbed.Eventually(t, patience, func() error {
		got, err := roles(manager)
		if err != nil || got[lost.Name] != "Ready" {
			return fmt.Errorf("%v %v", got, err)
		}
		if out := strings.TrimSpace(testbed.Must(t, lost.EngineDocker("ps", "-q"))); out != "" {
			return fmt.Errorf("it still runs %s", out)
		}
		return nil
	})
	testbed.Eventually(t, patience, running(t, manager, "web", 3))
}

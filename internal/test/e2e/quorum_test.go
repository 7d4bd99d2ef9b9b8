package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// quorumIsKept checks that commands that would cause a loss of quorum are refused with the reason and a remedy. The
// cluster has three managers, of which one is lost.
func quorumIsKept(t *testing.T, leader, follower, lost *testbed.Host) {
	why := "of the 2 other managers, 1 are reachable, and 2 are needed for a quorum"
	refused(t, leader.Shoal("node", "demote", follower.Name), "loss of quorum", why, "demote the managers that are lost")
	refused(t, follower.Shoal("node", "demote", leader.Name), "loss of quorum", why)
	refused(t, leader.Shoal("swarm", "leave"), "Without a Raft quorum your swarm will be inaccessible", why)
	refused(t, follower.Shoal("swarm", "leave"), "Without a Raft quorum your swarm will be inaccessible", why)
	refused(t, leader.Shoal("node", "rm", "--force", lost.Name), "must be demoted to worker before removal")
	listsRoles(t, leader, map[string]string{leader.Name: "Ready Leader", follower.Name: "Ready Reachable", lost.Name: "Down Unreachable"})
}

// forcedLeaveWarns checks that a forced leave that causes a loss of quorum prints a warning with a remedy. The cluster
// has three managers, of which one is lost.
func forcedLeaveWarns(t *testing.T, leader, follower *testbed.Host) {
	r := leader.Shoal("swarm", "leave", "--force")
	testbed.Must(t, r)
	contains(t, r.Stderr, "the swarm has no quorum without this manager", "of the 2 other managers, 1 can be reached and 2 are needed", "--force-new-cluster")
	refusedEventually(t, follower, "--force-new-cluster", "swarm", "ca")
}

// usesOwnState checks the commands that work on a manager without a quorum. The service web has a task on each node.
func usesOwnState(t *testing.T, h, lost *testbed.Host) {
	own := "web." + h.Name
	for want, args := range map[string][]string{
		lost.Name:  {"node", "ls"},
		"web":      {"ps"},
		"ingress":  {"network", "ls"},
		"inside":   {"exec", own, "echo", "inside"},
		"hostname": {"cp", own + ":/etc/hostname", "-"},
	} {
		r := h.Shoal(args...)
		contains(t, testbed.Must(t, r), want)
		if strings.Count(r.Stderr, "may be old") != 1 {
			t.Errorf("%v: want one warning, got %q", args, r.Stderr)
		}
	}
	testbed.Must(t, h.Shoal("exec", own, "sh", "-c", "echo without a quorum >/proc/1/fd/1"))
	testbed.Eventually(t, patience, func() error {
		if r := h.Shoal("logs", "web"); !strings.Contains(r.Stdout, "without a quorum") {
			return fmt.Errorf("the line is not in the log: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// twoManagers splits a cluster whose only nodes are two managers. After the split, h1 leaves by force.
func twoManagers(t *testing.T, h1, h2 *testbed.Host) {
	t.Run("an even split", func(t *testing.T) {
		if err := h2.LinkDown(); err != nil {
			t.Fatal(err)
		}
		subtestsAtOnce(t, map[string]func(*testing.T){
			h1.Name: func(t *testing.T) { refusesWithoutLeader(t, h1, h1, h2) },
			h2.Name: func(t *testing.T) { refusesWithoutLeader(t, h2, h1, h2) },
		})
		if err := h2.LinkUp(); err != nil {
			t.Fatal(err)
		}
		testbed.Eventually(t, patience, func() error { return h1.Shoal("node", "update", "--label-add", "healed=yes", h2.Name).Err() })
	})
	t.Run("leaving by force hands over", func(t *testing.T) {
		testbed.Eventually(t, patience, func() error { // wait until the leader sees both managers as reachable again
			got, err := roles(h1)
			if s := fmt.Sprint(slices.Sorted(maps.Values(got))); err != nil || s != "[Ready Leader Ready Reachable]" {
				return fmt.Errorf("%v, %w", got, err)
			}
			return nil
		})
		r := h1.Shoal("swarm", "leave", "--force")
		testbed.Must(t, r)
		if r.Stderr != "" {
			t.Errorf("warns of nothing: %s", r.Stderr)
		}
		hasRoles(t, h2, map[string]string{h1.Name: "Down", h2.Name: "Ready Leader"})
	})
}

// refusesWithoutLeader checks that h, one of two managers that cannot reach each other, refuses to demote either of
// them and to leave. Each command first waits several seconds for a leader, so the commands run at the same time.
func refusesWithoutLeader(t *testing.T, h *testbed.Host, managers ...*testbed.Host) {
	testbed.Eventually(t, patience, func() error {
		if got, err := roles(h); err == nil {
			return fmt.Errorf("%s still answers: %v", h.Name, got)
		}
		return nil
	})
	var demotions sync.WaitGroup
	defer demotions.Wait()
	for _, m := range managers {
		demotions.Go(func() { refused(t, h.Shoal("node", "demote", m.Name), "does not have a leader", "--force-new-cluster") })
	}
	testbed.Eventually(t, patience, func() error { // retry until gossip has detected that the other manager is unreachable
		r := h.Shoal("swarm", "leave")
		if missing(r.Stderr, "Without a Raft quorum", "the only other manager is not reachable", "--force-new-cluster") != "" {
			return fmt.Errorf("%s", r.Stderr)
		}
		return nil
	})
}

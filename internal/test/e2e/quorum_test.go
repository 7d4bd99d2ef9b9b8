package e2e

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"shoal/internal/test/testbed"
)

// TestQuorumIsKept checks that commands that would cause a loss of quorum are refused with the reason and a
// remedy, and that the remedy works.
func TestQuorumIsKept(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 3, 0)
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	all := map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready Reachable", h3.Name: "Ready Reachable"}
	hasRoles(t, h1, all)
	refused(t, h2.Shoal("swarm", "leave"), "Demote it first")

	if err := h3.LinkDown(); err != nil {
		t.Fatal(err)
	}
	all[h3.Name] = "Down Unreachable"
	hasRoles(t, h1, all)

	t.Run("two of three", func(t *testing.T) {
		why := "of the 2 other managers, 1 are reachable, and 2 are needed for a quorum"
		refused(t, h1.Shoal("node", "demote", h2.Name), "loss of quorum", why, "demote the managers that are lost")
		refused(t, h2.Shoal("node", "demote", h1.Name), "loss of quorum", why)
		refused(t, h1.Shoal("swarm", "leave"), "Without a Raft quorum your swarm will be inaccessible", why)
		refused(t, h2.Shoal("swarm", "leave"), "Without a Raft quorum your swarm will be inaccessible", why)
		refused(t, h1.Shoal("node", "rm", "--force", h3.Name), "must be demoted to worker before removal")
		hasRoles(t, h1, all)
	})
	t.Run("the way out", func(t *testing.T) {
		testbed.Must(t, h1.Shoal("node", "demote", h3.Name))
		testbed.Eventually(t, patience, func() error { return h1.Shoal("node", "rm", h3.Name).Err() })
		hasRoles(t, h1, map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready Reachable"})
	})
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
		if r := h.Shoal("node", "ls"); r.Code == 0 {
			return fmt.Errorf("%s still answers: %s", h.Name, r.Stdout)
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

// TestForcedLeaveWarns checks that a forced leave that causes a loss of quorum prints a warning with a
// remedy, and that the remedy works.
func TestForcedLeaveWarns(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 3, 0)
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	if err := h3.LinkDown(); err != nil {
		t.Fatal(err)
	}
	hasRoles(t, h1, map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready Reachable", h3.Name: "Down Unreachable"})
	r := h1.Shoal("swarm", "leave", "--force")
	testbed.Must(t, r)
	contains(t, r.Stderr, "the swarm has no quorum without this manager", "of the 2 other managers, 1 can be reached and 2 are needed", "--force-new-cluster")
	refusedEventually(t, h2, "--force-new-cluster", "node", "ls")
	testbed.Must(t, h2.Shoal("swarm", "init", "--force-new-cluster"))
	testbed.Eventually(t, patience, func() error {
		got, err := roles(h2)
		if err != nil || got[h2.Name] != "Ready Leader" {
			return fmt.Errorf("%v, %w", got, err)
		}
		return nil
	})
}

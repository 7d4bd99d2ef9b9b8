package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// killFor is how long the test keeps killing managers, for each unit of SHOAL_SOAK.
const killFor = 6 * time.Second

// TestMinorityKilled kills the leader's daemon. It then repeatedly kills the daemons of a random minority of the
// managers while clients of every manager write. Acknowledged changes must survive, all managers must agree in
// the end, and tasks must not be affected. It is a soak test: in other runs, TestLinearizable kills managers
// while clients write, and TestMembership kills a leader that runs a task.
func TestMinorityKilled(t *testing.T) {
	t.Parallel()
	soak := rounds(t, 0)
	if soak == 0 {
		t.Skip("repeats the faults of TestLinearizable: set " + soakEnv)
	}
	for _, managers := range []int{3, 5} {
		t.Run(fmt.Sprint(managers), func(t *testing.T) {
			rnd, seed := seeded(t)
			bed := swarmOf(t, managers, 0)
			hosts := bed.Hosts()
			everybodyVotes(t, hosts)
			create(t, hosts[0], "--name", "bystander", "--replicas", fmt.Sprint(managers), testbed.WebV1)
			before := everywhere(t, hosts, "bystander")
			killLeader(t, bed)

			ctx, stop := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer stop()
			var changes atomic.Int32
			ws := make([]*writer, managers)
			for i, h := range hosts {
				ws[i] = &writer{
					name: fmt.Sprintf("w%d", i), api: dialed(t, h.API), changes: &changes,
					rnd: rand.New(rand.NewPCG(seed, uint64(i)+1)), model: map[string]outcomes{}, idle: true,
				}
				wg.Go(func() { ws[i].run(ctx) })
			}
			rounds, killed := 0, 0
			for begin := time.Now(); time.Since(begin) < killFor*time.Duration(soak); rounds++ {
				killed += killSome(t, hosts, rnd)
			}
			acknowledged := changes.Load()
			stop()
			wg.Wait()
			t.Logf("%d daemons killed in %d rounds, %d acknowledged changes", killed, rounds, acknowledged)
			if int(acknowledged) < rounds {
				t.Errorf("only %d changes in %d rounds: this shows little", acknowledged, rounds)
			}
			for i, w := range ws {
				if w.failed != nil {
					t.Errorf("client of %s: %v", hosts[i].Name, w.failed)
				}
			}
			for _, h := range hosts {
				agrees(t, dialed(t, h.API), ws)
			}
			testbed.Eventually(t, patience, running(t, hosts[0], "bystander", managers))
			if after := everywhere(t, hosts, "bystander"); !maps.Equal(before, after) {
				t.Errorf("containers were touched:\nbefore %v\nafter  %v", before, after)
			}
		})
	}
}

// killLeader kills the leader's daemon. The other managers must accept a write without the leader, and the
// leader must learn of that write after its restart.
func killLeader(t *testing.T, bed *testbed.Bed) {
	t.Helper()
	leader := leaderAmong(t, bed.Hosts())
	survivor := other(bed, leader)
	do(t, leader.KillShoal)
	killed := time.Now()
	testbed.Eventually(t, patience, func() error {
		return survivor.Shoal("node", "update", "--label-add", "survived=yes", survivor.Name).Err()
	})
	t.Logf("a write succeeded %s after the leader was killed", time.Since(killed).Round(time.Millisecond))
	do(t, startShoal(leader))
	labels := func() testbed.Result {
		return leader.Shoal("node", "inspect", "--format", "{{json .Spec.Labels}}", survivor.Name)
	}
	shown(t, labels, `"survived":"yes"`)
	everybodyVotes(t, bed.Hosts())
}

// killSome kills a random minority of the managers, each at a random moment,
// and restarts them.
func killSome(t *testing.T, hosts []*testbed.Host, rnd *rand.Rand) int {
	t.Helper()
	n := 1 + rnd.IntN(len(hosts)/2)
	var wg sync.WaitGroup
	for _, i := range rnd.Perm(len(hosts))[:n] {
		h, moment, away := hosts[i], time.Duration(rnd.Int64N(int64(300*time.Millisecond))), time.Duration(rnd.Int64N(int64(time.Second)))
		wg.Go(func() {
			<-time.After(moment) // The test needs a random delay here, so there is no condition to wait for.
			if err := h.KillShoal(t.Context()); err != nil {
				t.Error(err)
			}
			<-time.After(away)
			if err := h.StartShoal(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	everybodyVotes(t, hosts)
	return n
}

// everybodyVotes waits until all managers are reachable, so that the next round of kills affects only a
// minority of the managers.
func everybodyVotes(t *testing.T, hosts []*testbed.Host) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		got, err := roles(hosts[0])
		if err != nil {
			return err
		}
		for _, h := range hosts {
			if got[h.Name] != "Ready Leader" && got[h.Name] != "Ready Reachable" {
				return fmt.Errorf("%v", got)
			}
		}
		return nil
	})
}

// everywhere returns a service's running containers on all hosts, keyed by task.
func everywhere(t *testing.T, hosts []*testbed.Host, service string) map[string]life {
	t.Helper()
	all := map[string]life{}
	for _, h := range hosts {
		maps.Copy(all, mustLive(t, h, service))
	}
	return all
}

// agrees fails the test unless this manager has every acknowledged change.
func agrees(t *testing.T, api *client.Client, ws []*writer) {
	t.Helper()
	for _, w := range ws {
		mine := *w
		mine.api, mine.model = api, maps.Clone(w.model)
		if err := mine.settle(t.Context()); err != nil {
			t.Error(err)
			continue
		}
		// Record how the unacknowledged changes turned out, because the next manager must report the same results.
		maps.Copy(w.model, mine.model)
	}
}

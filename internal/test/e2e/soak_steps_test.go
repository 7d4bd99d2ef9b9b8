package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// soakOutage is how long a daemon, an engine or a link stays down. Within this time, the other nodes
	// declare an unreachable host Down and elect a new leader.
	soakOutage = 5 * time.Second

	leaderKill = "leader kill in update"
)

// upgrade installs the binary on one host after the other, on the leader last, as the manual says.
func (s *soak) upgrade(binary string) {
	leader := leaderAmong(s.t, s.bed.Hosts())
	followers := slices.DeleteFunc(slices.Clone(s.bed.Hosts()), func(h *testbed.Host) bool { return h == leader })
	for _, h := range append(followers, leader) {
		s.step("upgrade", h.Name, noRequests, func() error {
			err := h.StopShoal(s.t.Context())
			h.Install(binary)
			return errors.Join(err, h.StartShoal(s.t.Context()))
		})
	}
	// The trash would keep the data of each move for a week. The last release does not know this label.
	if err := s.survivor.Shoal("volume", "update", "--label-add", "shoal.trash=0", "shop_data").Err(); err != nil {
		s.t.Error(err)
	}
	s.samples = nil // Growth is measured on the upgraded daemons only.
}

// round returns the steps of a round. The faults hit other hosts in each round.
func (s *soak) round(n int) []func() {
	hosts := s.bed.Hosts()
	others := slices.DeleteFunc(slices.Clone(hosts), func(h *testbed.Host) bool { return h == s.survivor })
	return []func(){
		s.updateWeb,
		func() { s.killDaemon(others[n%len(others)]) },
		s.updateDatabase,
		func() { s.cutLink(hosts[(n+1)%len(hosts)]) },
		s.killLeaderInUpdate,
		func() { s.restartEngine(hosts[n%len(hosts)]) },
		s.drainDatabaseNode,
	}
}

func (s *soak) pageText() string { return fmt.Sprintf("version %d\n", s.page) }

// deployNextPage deploys the stack with a new version of the web page.
func (s *soak) deployNextPage(flags ...string) error {
	s.page++
	s.stack.write(s.t, "page.html", s.pageText())
	args := []string{"stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(s.stack.dir, "shop.yml")}
	return s.survivor.Shoal(slices.Concat(args, flags, []string{"shop"})...).Err()
}

func (s *soak) updateWeb() {
	s.step("update", "web", noRequests, func() error { return s.deployNextPage() })
}

func (s *soak) updateDatabase() {
	s.step("stop-first update", "db", databaseRequests, func() error {
		return s.survivor.Shoal("service", "update", "--no-resolve-image", "--force", "shop_db").Err()
	})
}

// killDaemon excuses no request, because containers, published ports and routes work without the daemon.
func (s *soak) killDaemon(h *testbed.Host) {
	s.step("daemon kill", h.Name, noRequests, func() error { return s.killAndStart(h) })
}

func (s *soak) killAndStart(h *testbed.Host) error {
	err := h.KillShoal(s.t.Context())
	time.Sleep(soakOutage)
	return errors.Join(err, h.StartShoal(s.t.Context()))
}

// killLeaderInUpdate kills the leader while it updates the web service. The survivor must not be killed, so
// if the survivor leads, a link outage first makes another manager the leader.
func (s *soak) killLeaderInUpdate() {
	leader, err := s.leader()
	if leader == s.survivor {
		s.cutLink(leader)
		leader, err = s.leader()
	}
	if err != nil {
		s.t.Errorf("%s: %v", leaderKill, err)
		return
	}
	if leader == s.survivor {
		return // reportSteps fails the test if this happens in every round.
	}
	s.step(leaderKill, leader.Name, noRequests, func() error {
		err := s.deployNextPage("--detach")
		return errors.Join(err, s.killAndStart(leader))
	})
}

// cutLink excuses all requests, because the other hosts also forward requests to the tasks of this host.
func (s *soak) cutLink(h *testbed.Host) {
	s.step("link outage", h.Name, allRequests, func() error {
		err := h.LinkDown()
		time.Sleep(soakOutage)
		return errors.Join(err, h.LinkUp())
	})
}

// restartEngine excuses all requests, because the engine stops its containers without connection draining.
func (s *soak) restartEngine(h *testbed.Host) {
	s.step("engine restart", h.Name, allRequests, func() error {
		err := h.StopEngine(s.t.Context())
		time.Sleep(soakOutage)
		return errors.Join(err, h.StartEngine(s.t.Context()))
	})
}

// drainDatabaseNode drains the volume's home node, which moves the volume, and then activates the node again.
func (s *soak) drainDatabaseNode() {
	before, err := s.volume()
	if err != nil {
		s.t.Errorf("find the node to drain: %v", err)
		return
	}
	s.step("drain with volume move", before.Node, databaseRequests, func() error {
		drain := s.survivor.Shoal("node", "update", "--availability", "drain", "--wait", "--move-volumes", before.Node)
		activate := s.survivor.Shoal("node", "update", "--availability", "active", before.Node)
		after, err := s.volume()
		if after.Node == before.Node {
			err = fmt.Errorf("the volume is still on %s", before.Node)
		}
		return errors.Join(drain.Err(), activate.Err(), err)
	})
}

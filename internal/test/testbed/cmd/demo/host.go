package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	shoalclient "github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/service/health"
)

// victim returns the host that the demo crashes. That is the last host, because the demo controls the cluster
// from the first host. The second result is false if there are too few managers for a failover.
func (s *story) victim() (*testbed.Host, bool) {
	n := len(s.bed.Hosts())
	return s.bed.Host(n - 1), n >= voters
}

func (s *story) hostLoss(ctx context.Context) error {
	lost, ok := s.victim()
	if !ok {
		return nil
	}
	if err := s.chapter(ctx, "Lose the host that has the data",
		"The data moves to "+lost.Name+". Then that host loses its network, and all its processes are killed.",
	); err != nil {
		return err
	}
	if err := s.show(ctx, "shoal volume move "+volume+" "+lost.Name); err != nil {
		return err
	}
	if err := s.waitForCopies(ctx, 2); err != nil {
		return err
	}
	begin := time.Now()
	if err := lost.LinkDown(); err != nil {
		return err
	}
	if err := lost.Crash(ctx); err != nil {
		return err
	}
	if err := s.waitForCopies(ctx, 1); err != nil {
		return err
	}
	s.printf("   %s is down. Its volume fails over automatically, once its containers must have stopped.\n\n", lost.Name)
	if err := s.showPage(ctx, welcomePage); err != nil {
		return err
	}
	s.printf("   The app is back with its order, %.1f s after the loss of %s.\n", time.Since(begin).Seconds(), lost.Name)
	return nil
}

func (s *story) hostBack(ctx context.Context) error {
	lost, ok := s.victim()
	if !ok {
		return nil
	}
	if err := s.chapter(ctx, "Start the host again", lost.Name+" rejoins automatically."); err != nil {
		return err
	}
	if err := lost.LinkUp(); err != nil {
		return err
	}
	if err := lost.Boot(ctx); err != nil {
		return err
	}
	if err := s.settled(ctx); err != nil {
		return err
	}
	return s.show(ctx, "shoal node ls", "shoal ps")
}

// settled waits until every node is ready and every manager is reachable.
func (s *story) settled(ctx context.Context) error {
	return s.ask(ctx, func(api *client.Client) error {
		nodes, err := api.NodeList(ctx, swarm.NodeListOptions{})
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.Status.State != swarm.NodeStateReady {
				return fmt.Errorf("%s is %s", n.Description.Hostname, n.Status.State)
			}
			if m := n.ManagerStatus; m != nil && m.Reachability != swarm.ReachabilityReachable {
				return fmt.Errorf("manager %s is %s", n.Description.Hostname, m.Reachability)
			}
		}
		return nil
	})
}

// waitForCopies waits until the given number of nodes are up and have the volume's data.
func (s *story) waitForCopies(ctx context.Context, want int) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.first().Socket())
	}
	cluster := shoalclient.New("http://shoal", &http.Transport{DialContext: dial, DisableKeepAlives: true})
	return testbed.Poll(ctx, settle, func() error {
		status, err := cluster.Volume(ctx, volume, endpoint.VolumeParams{})
		if got := health.UsableCopies(status); err == nil && got != want {
			return fmt.Errorf("%d nodes have volume %s instead of %d", got, volume, want)
		}
		return err
	})
}

// ask calls question with an API client for the first host, and retries until question returns nil.
func (s *story) ask(ctx context.Context, question func(*client.Client) error) error {
	api, err := s.first().API()
	if err != nil {
		return err
	}
	defer api.Close()
	return testbed.Poll(ctx, settle, func() error { return question(api) })
}

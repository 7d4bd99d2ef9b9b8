package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// many is a benchmark cluster of several hosts. The hosts list has the managers first, then the workers.
type many struct {
	bed     *testbed.Bed
	hosts   []*testbed.Host
	apis    map[*testbed.Host]*client.Client
	engines map[*testbed.Host]*client.Client
}

// withMany creates a cluster whose daemons run with the given flags, runs a benchmark on it, and removes the cluster.
func withMany(ctx context.Context, l *lab, managers, workers int, run func(*many) error, flags ...string) error {
	return withCluster(ctx, l, managers, workers, nil, run, flags...)
}

// withCluster is like withMany, and passes initFlags to "swarm init". If l has no shoal binary, the cluster runs Docker Swarm.
func withCluster(ctx context.Context, l *lab, managers, workers int, initFlags []string, run func(*many) error, flags ...string) (err error) {
	if err := testbed.Remove(ctx, l.manyName, zap.NewNop()); err != nil {
		return err
	}
	bed, err := testbed.New(testbed.Config{
		Name: l.manyName, Hosts: managers + workers, Shoal: l.shoalPath, Owner: os.Getpid(), QuietEngines: true,
	})
	if err != nil {
		return err
	}
	m := &many{bed: bed, hosts: bed.Hosts(), apis: map[*testbed.Host]*client.Client{}, engines: map[*testbed.Host]*client.Client{}}
	defer func() {
		for _, c := range m.apis {
			_ = c.Close()
		}
		for _, c := range m.engines {
			_ = c.Close()
		}
		err = errors.Join(err, bed.Down(context.WithoutCancel(ctx)))
	}()
	if err := bed.Up(ctx); err != nil {
		return err
	}
	if workers > 0 {
		if err := bed.ImportWeb(ctx, "."); err != nil {
			return err
		}
	}
	for i, h := range m.hosts {
		api, err := startOrchestrator(ctx, h, flags)
		if err != nil {
			return err
		}
		m.apis[h] = api
		if m.engines[h], err = h.Engine(); err != nil {
			return err
		}
		if err := m.enter(h, i < managers, initFlags...); err != nil {
			return err
		}
	}
	if err := m.whole(ctx, managers); err != nil {
		return err
	}
	return run(m)
}

// runsSwarm reports whether a host's orchestrator is Docker Swarm instead of shoal.
func runsSwarm(h *testbed.Host) bool { return h.ShoalBinary() == "" }

// startOrchestrator starts shoal if the host has it, and returns a client of the host's orchestrator.
func startOrchestrator(ctx context.Context, h *testbed.Host, flags []string) (*client.Client, error) {
	if runsSwarm(h) {
		return h.Engine()
	}
	if err := h.StartShoal(ctx, flags...); err != nil {
		return nil, err
	}
	return h.API()
}

// clusterCommand runs a command of the host's orchestrator.
func clusterCommand(h *testbed.Host, args ...string) testbed.Result {
	if runsSwarm(h) {
		return h.EngineDocker(args...)
	}
	return h.Shoal(args...)
}

// clusterSocket returns the API socket of the host's orchestrator.
func clusterSocket(h *testbed.Host) string {
	if runsSwarm(h) {
		return h.EngineSocket()
	}
	return h.Socket()
}

// enter initializes the cluster if h is the first host, and otherwise joins h to the cluster.
func (m *many) enter(h *testbed.Host, manager bool, initFlags ...string) error {
	first := m.hosts[0]
	if h == first {
		return clusterCommand(h, append([]string{"swarm", "init"}, initFlags...)...).Err()
	}
	role := "worker"
	if manager {
		role = "manager"
	}
	return join(h, first, role)
}

func join(h, manager *testbed.Host, role string) error {
	token := clusterCommand(manager, "swarm", "join-token", "-q", role)
	if err := token.Err(); err != nil {
		return err
	}
	return clusterCommand(h, "swarm", "join", "--token", strings.TrimSpace(token.Stdout), manager.IP.String()+":2377").Err()
}

// rest is how long the cluster runs undisturbed before the next fault is injected. A manager that has joined
// or restarted is listed as reachable shortly before it has caught up and can vote, and clients cannot see
// when that happens.
const rest = time.Second

// whole waits until every node is ready and the given number of managers is
// reachable.
func (m *many) whole(ctx context.Context, managers int) error {
	select {
	case <-time.After(rest):
	case <-ctx.Done():
		return ctx.Err()
	}
	return testbed.Poll(ctx, convergence, func() error {
		nodes, _, err := m.look(ctx)
		if err != nil {
			return err
		}
		ready, reachable := 0, 0
		for _, n := range nodes {
			if n.Status.State == swarm.NodeStateReady {
				ready++
			}
			if n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
				reachable++
			}
		}
		if ready != len(m.hosts) || reachable != managers {
			return fmt.Errorf("%d nodes are ready and %d managers reachable", ready, reachable)
		}
		return nil
	})
}

// look returns the node list from the first manager that answers, and the host of the leader.
func (m *many) look(ctx context.Context) (nodes []swarm.Node, leader *testbed.Host, err error) {
	for _, h := range m.hosts {
		if nodes, err = m.apis[h].NodeList(ctx, swarm.NodeListOptions{}); err == nil {
			break
		}
	}
	if err != nil {
		return nil, nil, err
	}
	for _, n := range nodes {
		if n.ManagerStatus == nil || !n.ManagerStatus.Leader {
			continue
		}
		for _, h := range m.hosts {
			if h.Name == n.Description.Hostname {
				return nodes, h, nil
			}
		}
	}
	return nil, nil, errors.New("nobody leads")
}

// others returns the hosts of all managers except the given host.
func (m *many) others(managers int, but *testbed.Host) []*testbed.Host {
	return slices.DeleteFunc(slices.Clone(m.hosts[:managers]), func(h *testbed.Host) bool { return h == but })
}

// small returns the spec of a service with zero replicas. Creating such a service costs only one Raft write.
func small(name string) swarm.ServiceSpec {
	s := webService(0)
	s.Name = name
	return s
}

// tidy removes all services, retrying until the cluster has a leader.
func (m *many) tidy(ctx context.Context, api *client.Client) error {
	return testbed.Poll(ctx, convergence, func() error {
		all, err := api.ServiceList(ctx, swarm.ServiceListOptions{})
		for i := 0; err == nil && i < len(all); i++ {
			err = api.ServiceRemove(ctx, all[i].ID)
		}
		return err
	})
}

// spread prints the number of samples, their median, minimum and maximum.
func spread(name string, xs []float64) {
	fmt.Printf("%-44s %3d trials  median %s  least %s  worst %s ms\n", name, len(xs), digits(median(xs)), digits(slices.Min(xs)), digits(slices.Max(xs)))
}

// since returns the time since t in milliseconds.
func since(t time.Time) float64 { return milliseconds(time.Since(t)) }

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// soakForEnv is the environment variable that enables TestSoak and sets its duration.
	soakForEnv = "SHOAL_SOAK_FOR"
	// soakPause is the time between two steps, in which nothing excuses a failed request.
	soakPause = 10 * time.Second
	// soakConvergence is how long the cluster may take to converge after a step.
	soakConvergence = 90 * time.Second
	// soakReplicaAge is the age that the volume replica must get below after each round. It is twice the
	// replication interval of the stack file.
	soakReplicaAge = time.Minute
)

// soak is the state of TestSoak.
type soak struct {
	t     *testing.T
	bed   *testbed.Bed
	stack stack
	// survivor is the host whose daemon runs from the upgrade to the end. Only a process that is never
	// restarted shows a leak. All commands are sent to this host.
	survivor *testbed.Host
	api      *client.Client
	began    time.Time
	page     int // the version of the web page that was deployed last

	load    *soakLoad
	orders  *orders
	samples []soakSample
	took    map[string][]time.Duration // the time from the start of each step until convergence, by the step's name
}

// TestSoak runs nginx and PostgreSQL on three managers under a steady load. It upgrades the cluster from the
// last release, and then repeats updates and faults for as long as SHOAL_SOAK_FOR says, but at least for one
// round. A failed check does not stop the test, so that one long run shows all problems.
func TestSoak(t *testing.T) {
	value := os.Getenv(soakForEnv)
	if value == "" {
		t.Skip("takes an hour: make soak")
	}
	duration, err := time.ParseDuration(value)
	if err != nil {
		t.Fatalf("%s: %v", soakForEnv, err)
	}
	current := testbed.Binary(t)
	s := startSoak(t)
	s.upgrade(current)
	for round := 0; round == 0 || time.Since(s.began) < duration; round++ {
		for _, step := range s.round(round) {
			if round > 0 && time.Since(s.began) >= duration {
				break
			}
			step()
		}
		s.checkData()
	}
	s.load.stop()
	s.checkData()
	s.reportSteps()
	s.load.report()
	s.checkGrowth()
}

// startSoak deploys the stack on a cluster of the last release, and starts the load.
func startSoak(t *testing.T) *soak {
	debian, err := testbed.MakeDebian(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	bed := swarmOf(t, 3, 0, testbed.WithBinary(buildReleased(t)), testbed.WithoutImages())
	group, ctx := errgroup.WithContext(t.Context())
	for _, h := range bed.Hosts() {
		// Managers log the first error while another manager is unreachable. The last release logs the second
		// error when it transfers its leadership, and the third error when it stops.
		quiet(t, h, `ERROR\tcluster\.(port\.)?raft\t`, `cannot save changes to .*(not the leader|leadership)`,
			`cannot serve HTTP routes; retrying.*operation was canceled`)
		group.Go(func() error { return debian.Import(ctx, h) })
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, bed.Hosts())
	m := bed.Host(0)
	s := &soak{
		t: t, bed: bed, survivor: m, api: dialed(t, m.API),
		stack: stack{dir: t.TempDir(), m: m},
		took:  map[string][]time.Duration{},
	}
	// With the default limits, the raft log and the task history would still be filling up after an hour, which
	// would look like a leak.
	testbed.Must(t, m.Shoal("swarm", "update", "--snapshot-interval", "200", "--task-history-limit", "2"))
	file, err := os.ReadFile("testdata/soak/shop.yml")
	if err != nil {
		t.Fatal(err)
	}
	s.stack.write(t, "shop.yml", string(file))
	s.stack.write(t, "password", password)
	if err := s.deployNextPage(); err != nil {
		t.Fatal(err)
	}
	volumeIs(t, m, "shop_data", func(v api.VolumeStatus) bool { return len(v.Copies) == 1 && !v.Copies[0].At.IsZero() })

	s.orders = &orders{bed: bed, debian: debian}
	t.Cleanup(s.orders.disconnect)
	s.load = startSoakLoad(t, bed, s.orders)
	s.began = time.Now()
	return s
}

// step performs an update or a fault, waits for convergence, and takes a sample. Requests of the excused kinds
// may fail from the start of the step until the cluster has converged.
func (s *soak) step(name, target string, excused requestKind, action func() error) {
	began := time.Now()
	title := name + " " + target
	s.load.beginStep(title, excused)
	if err := action(); err != nil {
		s.t.Errorf("%s: %v", title, err)
	}
	if err := s.waitForConvergence(); err != nil {
		s.t.Errorf("%s: no convergence within %s: %v", title, soakConvergence, err)
	}
	took := time.Since(began)
	s.took[name] = append(s.took[name], took)
	s.load.endStep()
	time.Sleep(soakPause)
	s.sample(title, took)
}

// waitForConvergence waits until the cluster is in its desired state, and every client has been served since.
func (s *soak) waitForConvergence() error {
	ctx, cancel := context.WithTimeout(s.t.Context(), soakConvergence)
	defer cancel()
	if err := testbed.Poll(ctx, soakConvergence, func() error { return s.converged(ctx) }); err != nil {
		return err
	}
	since := time.Now()
	return testbed.Poll(ctx, soakConvergence, func() error { return s.load.servedSince(since, s.pageText()) })
}

// converged returns an error unless all managers are reachable, all tasks run, and the volume is ready.
func (s *soak) converged(ctx context.Context) error {
	nodes, err := s.api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	for _, n := range nodes {
		reachable := n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		if n.Status.State != swarm.NodeStateReady || !reachable {
			return fmt.Errorf("node %s is %s, manager status %+v", n.Description.Hostname, n.Status.State, n.ManagerStatus)
		}
	}
	for name, replicas := range map[string]int{"shop_web": 3, "shop_db": 1} {
		if err := s.serviceConverged(ctx, name, replicas); err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		}
	}
	volume, err := s.volume()
	if err == nil && volume.State != "ready" {
		return fmt.Errorf("the volume is %s: %s", volume.State, volume.Problem)
	}
	return err
}

// serviceConverged returns an error unless the service's update has completed, and the engines run exactly
// the containers of its tasks.
func (s *soak) serviceConverged(ctx context.Context, name string, replicas int) error {
	service, _, err := s.api.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	if u := service.UpdateStatus; u != nil && u.State != swarm.UpdateStateCompleted {
		return fmt.Errorf("the update is in the state %s: %s", u.State, u.Message)
	}
	desired := filters.NewArgs(filters.Arg("service", name), filters.Arg("desired-state", "running"))
	all, err := s.api.TaskList(ctx, swarm.TaskListOptions{Filters: desired})
	if err != nil {
		return err
	}
	want := map[string]string{}
	for _, task := range all {
		if task.Status.State != swarm.TaskStateRunning {
			return fmt.Errorf("task %s is %s: %s %s", task.ID, task.Status.State, task.Status.Message, task.Status.Err)
		}
		want[task.ID] = containerOf(task)
	}
	if len(want) != replicas {
		return fmt.Errorf("%d tasks run, want %d", len(want), replicas)
	}
	got := map[string]string{}
	for _, h := range s.bed.Hosts() {
		containers, err := lives(h, name)
		if err != nil {
			return err
		}
		for task, c := range containers {
			got[task] = c.Container
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the engines run %v, want %v", got, want)
	}
	return nil
}

// volume returns the status of the database's volume.
func (s *soak) volume() (status api.VolumeStatus, err error) {
	r := s.survivor.Shoal("volume", "inspect", "--format", "{{json .}}", "shop_data")
	if err := r.Err(); err != nil {
		return status, err
	}
	err = json.Unmarshal([]byte(r.Stdout), &status)
	return status, err
}

// checkData checks that the database has every acknowledged row, and that its volume has a recent replica.
func (s *soak) checkData() {
	if err := s.orders.verify(s.t.Context()); err != nil {
		s.t.Error(err)
	}
	// A transfer that a fault has interrupted is repeated after a minute.
	err := testbed.Poll(s.t.Context(), patience, func() error {
		volume, err := s.volume()
		if err != nil {
			return err
		}
		if len(volume.Copies) != 1 || time.Since(volume.Copies[0].At) > soakReplicaAge {
			return fmt.Errorf("want one recent volume replica, got %+v", volume.Copies)
		}
		return nil
	})
	if err != nil {
		s.t.Error(err)
	}
}

// reportSteps prints how often each step ran, and how long the steps took.
func (s *soak) reportSteps() {
	var table strings.Builder
	fmt.Fprintf(&table, "%-24s %5s %8s %8s\n", "step", "times", "median", "longest")
	for _, name := range slices.Sorted(maps.Keys(s.took)) {
		took := slices.Sorted(slices.Values(s.took[name]))
		fmt.Fprintf(&table, "%-24s %5d %7.1fs %7.1fs\n", name, len(took), took[len(took)/2].Seconds(), slices.Max(took).Seconds())
	}
	s.t.Logf("%s of load; time from the start of a step until convergence:\n%s", time.Since(s.began).Round(time.Second), &table)
	if len(s.took[leaderKill]) == 0 {
		s.t.Errorf("no leader was killed, because %s stayed the leader during its link outages", s.survivor.Name)
	}
}

// leader returns the host of the leading manager.
func (s *soak) leader() (*testbed.Host, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), soakConvergence)
	defer cancel()
	nodes, err := s.api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.ManagerStatus != nil && n.ManagerStatus.Leader {
			return s.bed.Lookup(n.Description.Hostname)
		}
	}
	return nil, errors.New("the cluster has no leader")
}

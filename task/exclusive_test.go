package task_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/fake"
	"github.com/shoal-cluster/shoal/task/lease"
)

const lapsed = "exclusive: stopped because its node could not renew the lease with the managers"

var terms = api.LeaseTermsOf(&swarm.ServiceSpec{})

// leased is a test node that runs the exclusive task "db".
type leased struct {
	*managers
	t      *testing.T
	engine *fake.Engine
	dir    string
	away   atomic.Bool  // the leader does not renew leases
	delay  atomic.Int64 // the delay of the leader's responses
	worker *task.Worker
	end    func() // stops the daemon
}

func withLease(t *testing.T, cfg fake.Config, story func(n *leased)) {
	synctest.Test(t, func(t *testing.T) {
		n := &leased{managers: newManagers(), t: t, engine: fake.New(cfg), dir: t.TempDir()}
		defer n.engine.Machine().KillWatchdog()
		defer func() { n.end() }()
		a := n.want(swarm.TaskStateRunning, "db").Tasks["db"]
		a.Task.Leased, a.Revision.Spec.Labels = true, map[string]string{api.ExclusiveLabel: "true"}
		n.start()
		story(n)
	})
}

func (n *leased) start() {
	keeper := lease.NewKeeper(lease.Config{Machine: n.engine.Machine(), Renew: n.renew, Log: zap.NewNop()})
	n.worker, n.end = run(n.t, task.Config{Executor: n.engine, Report: n.report, StateDir: n.dir, Leases: keeper})
}

func (n *leased) renew(ctx context.Context, taskIDs []string) ([]string, error) {
	if n.away.Load() {
		taskIDs = nil
	}
	notify.Sleep(ctx, time.Duration(n.delay.Load()))
	return taskIDs, ctx.Err()
}

func (n *leased) assign() {
	n.worker.Set(n.state)
	settle()
}

// after waits, and then checks the container's phase and how many stop signals it has received.
func (n *leased) after(d time.Duration, phase task.Phase, signals int) {
	n.t.Helper()
	time.Sleep(d)
	settle()
	c := n.engine.Container("db")
	if got := n.engine.Machine().Signals(c.ID); c.Phase != phase || got != signals {
		n.t.Fatalf("the container is %s after %d stop signals, want %s after %d", c.Phase, got, phase, signals)
	}
}

func TestExclusiveStartsWithLease(t *testing.T) {
	withLease(t, fake.Config{}, func(n *leased) {
		n.away.Store(true)
		n.assign()
		n.after(time.Minute, task.Created, 0)
		n.away.Store(false)
		n.after(time.Hour, task.Running, 0)
	})
}

func TestExclusiveLapses(t *testing.T) {
	for name, fault := range map[string]func(n *leased){
		"no managers":     func(*leased) {},
		"no daemon":       func(n *leased) { n.end() },
		"no engine":       func(n *leased) { n.engine.Away() },
		"watchdog killed": func(n *leased) { n.engine.Machine().KillWatchdog() },
	} {
		t.Run(name, func(t *testing.T) {
			withLease(t, fake.Config{}, func(n *leased) {
				n.assign()
				n.away.Store(true)
				n.worker.Online(false)
				fault(n)
				n.after(terms.Stop-time.Millisecond, task.Running, 0)
				n.after(time.Millisecond, task.Running, 1)
				n.away.Store(false) // the leader comes back too late
				n.after(terms.Kill-terms.Stop, task.Exited, 1)

				n.end()
				n.engine.Back()
				n.start()
				n.worker.Online(false)
				n.after(time.Hour, task.Exited, 1)
				n.expect(n.t, "db", swarm.TaskStateShutdown, lapsed)
				if left, _ := n.engine.Machine().Leases(); len(left) > 0 {
					n.t.Errorf("leases are left: %v", left)
				}
			})
		})
	}
}

// TestExclusiveLateAnswer checks that a delayed lease renewal does not extend the lease, because the leader's
// wait starts when it responds, however late the response arrives.
func TestExclusiveLateAnswer(t *testing.T) {
	withLease(t, fake.Config{}, func(n *leased) {
		const late = 5 * time.Second
		n.delay.Store(int64(late))
		n.assign()
		n.away.Store(true)
		n.after(late, task.Running, 0)
		n.after(terms.Kill-late, task.Exited, 1)
	})
}

func TestExclusiveOutlastsRestart(t *testing.T) {
	withLease(t, fake.Config{}, func(n *leased) {
		n.assign()
		n.after(terms.Renew-time.Millisecond, task.Running, 0) // just before the renewal, the worst moment for the daemon to stop
		n.end()
		n.after(api.DefaultLease, task.Running, 0)
		n.start()
		n.after(time.Hour, task.Running, 0)
	})
}

func TestExclusiveAfterReboot(t *testing.T) {
	withLease(t, fake.Config{}, func(n *leased) {
		n.assign()
		n.end()
		n.engine.Machine().Reboot()
		n.engine.Exit("db", 137)
		n.away.Store(true)
		n.start()
		n.worker.Online(false)
		n.after(time.Hour, task.Exited, 0)
	})
}

func TestExclusiveStartsTooLate(t *testing.T) {
	withLease(t, fake.Config{Start: time.Minute}, func(n *leased) {
		n.assign()
		n.away.Store(true)
		n.after(time.Minute, task.Created, 1)
		n.expect(n.t, "db", swarm.TaskStateShutdown, lapsed)
	})
}

func TestExclusiveOutOfSight(t *testing.T) {
	withLease(t, fake.Config{}, func(n *leased) {
		n.engine.Machine().Blind()
		n.assign()
		n.after(2*time.Second, task.Exited, 0)
		n.expect(n.t, "db", swarm.TaskStateFailed, "starting container failed: exclusive: shoal cannot see the container's processes, "+
			"and could not end them without the engine: run the daemon on the engine's host, in its PID namespace")
	})
}

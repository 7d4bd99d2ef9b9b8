package maintenance

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// stepInterval is the pause between two rounds of a run. It also gives floating IPs time to leave a drained node.
	stepInterval = time.Second
	// windowInterval is how often the leader checks the maintenance window, if there is one.
	windowInterval = time.Minute
	// parallelQuestions limits the nodes that are asked at the same time.
	parallelQuestions = 64
)

// lead is the leader's job. Without a run and without a window, it only waits for changes of the cluster object.
func lead(ctx context.Context, c *control.Control) error {
	leading := c.Now()
	warn := func(err error) {
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("maintenance cannot continue; retrying", zap.Error(err))
		}
	}
	return c.Store.RunOnChange(ctx, func() time.Duration {
		for latestRun(c.View()).IsRunning() && notify.Sleep(ctx, stepInterval) {
			warn(continueRun(ctx, c, leading))
		}
		if cluster := c.View().Cluster(); cluster == nil || cluster.Spec.Labels[api.MaintenanceWindowLabel] == "" {
			return 0
		}
		// Nodes need a moment to connect to a new leader, and a run would leave them out.
		if wait := healthyFor - c.Now().Sub(leading); wait > 0 {
			return wait
		}
		warn(rebootInWindow(ctx, c))
		return windowInterval
	}, api.KindCluster)
}

// continueRun sends the requests that follow from the stored run, and stores what follows from the answers.
func continueRun(ctx context.Context, c *control.Control, leading time.Time) error {
	asked := gather(ctx, c, requests(observe(c, c.View())))
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if !latestRun(&tx.View).IsRunning() {
			return nil
		}
		f := observe(c, &tx.View)
		f.hosts = asked.hosts
		return plan(f, leading).store(tx)
	})
}

// observe returns the facts that the leader knows without asking a node.
func observe(c *control.Control, v *store.View) facts {
	f := facts{view: v, now: c.Now().UTC(), leader: c.Members.Leader(), reachable: map[string]bool{}}
	for n := range v.Nodes.All() {
		if n.Role == swarm.NodeRoleManager {
			f.reachable[n.ID] = c.Members.Reachable(n.ID)
		}
	}
	return f
}

// gather sends requests to nodes, and returns the facts with their answers.
func gather(ctx context.Context, c *control.Control, requests map[string]api.HostRequest) facts {
	hosts, silent := map[string]api.HostStatus{}, map[string]error{}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(parallelQuestions)
	for nodeID, request := range requests {
		group.Go(func() error {
			status, err := c.Hosts.AskHost(ctx, nodeID, request)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent[nodeID] = err
			} else {
				hosts[nodeID] = status
			}
			return nil
		})
	}
	_ = group.Wait() // The errors are in silent.
	f := observe(c, c.View())
	f.hosts, f.silent = hosts, silent
	return f
}

// store writes the plan, with an audit log entry for each node that is done or has failed.
func (p *planner) store(tx *store.Tx) error {
	before := latestRun(&tx.View)
	if reflect.DeepEqual(before, p.run) {
		return nil
	}
	for _, object := range p.changed {
		if err := tx.Put(object); err != nil {
			return err
		}
	}
	var entries []api.AuditEntry
	for i, step := range p.run.Steps {
		if step.Phase != before.Steps[i].Phase && (step.Phase == api.StepDone || step.Phase == api.StepFailed) {
			entry := access.Caller{}.Entry(string(p.run.Kind), string(api.KindNode), step.Node)
			entry.ID, entry.Changes = step.NodeID, []string{string(step.Phase)}
			entries = append(entries, entry)
		}
	}
	return storeRun(tx, p.run, entries...)
}

func storeRun(tx *store.Tx, run *api.Maintenance, entries ...api.AuditEntry) error {
	cluster := tx.Cluster().CloneForSystemUpdate()
	cluster.Maintenance = run
	if err := tx.Put(cluster); err != nil {
		return fmt.Errorf("store the progress of the %s: %w", run.Kind, err)
	}
	return audit.Record(tx, entries)
}

// AfterRecovery ends a run that was in progress in a restored state, and reactivates its node. The state may be months
// old, and a cluster that recovers from a disaster must not restart nodes.
func AfterRecovery(ctx context.Context, state *store.Store, now time.Time) error {
	return state.Update(ctx, func(tx *store.Tx) error {
		run := latestRun(&tx.View)
		if !run.IsRunning() {
			return nil
		}
		p := &planner{facts: facts{view: &tx.View, now: now.UTC()}, run: cloneRun(run)}
		p.run.Message = "the swarm was restored from a backup, or recovered with --force-new-cluster"
		for i := range p.run.Steps {
			if step := &p.run.Steps[i]; step.IsActive() {
				p.fail(step, p.run.Message)
			}
		}
		p.endRun()
		return p.store(tx)
	})
}

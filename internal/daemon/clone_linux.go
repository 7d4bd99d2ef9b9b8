package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/task"
)

// stopRetryInterval is the delay before a machine that was rejected as a clone tries again to stop its tasks.
const stopRetryInterval = 2 * time.Second

// cloneGuard keeps this machine out of the cluster if another machine has the same node identity.
type cloneGuard struct {
	member  *member
	dataDir string
	machine api.Machine
	refusal atomic.Pointer[membership.Refusal] // nil unless this machine was rejected as a clone
	refused chan struct{}                      // closed when refusal is set
}

// run runs the node's components by calling runParts, unless this machine is rejected as a clone of another
// node. After a rejection, no component runs under the node's identity. A cloned manager would cast a second
// vote in raft, and gossip would send other nodes to the wrong IP address.
func (g *cloneGuard) run(ctx context.Context, runParts func(context.Context) error) error {
	refusal := membership.LoadRefusal(g.dataDir)
	switch {
	case g.member.parts.New || g.member.parts.Start == cluster.Recover:
		// The user has explicitly chosen to run this machine, with a new identity or with
		// --force-new-cluster, so clear any earlier rejection.
		if err := os.Remove(membership.RefusalPath(g.dataDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	case refusal != nil:
		return g.stayOut(ctx, refusal)
	default:
		if holder := g.findHolder(ctx); holder != "" {
			return g.refuse(ctx, holder)
		}
	}
	err := runParts(ctx)
	if duplicate, ok := errors.AsType[*session.DuplicateError](err); ok {
		return g.refuse(ctx, duplicate.Holder)
	}
	return err
}

func (g *cloneGuard) refuse(ctx context.Context, holder string) error {
	refusal := &membership.Refusal{Holder: holder}
	if err := refusal.Save(g.dataDir); err != nil {
		return fmt.Errorf("record that the machine at %s has this node's identity: %w", holder, err)
	}
	return g.stayOut(ctx, refusal)
}

// stayOut stops all cluster activity on this machine, and keeps reporting the machine to the leader as a
// clone until ctx is canceled.
func (g *cloneGuard) stayOut(ctx context.Context, refusal *membership.Refusal) error {
	g.refusal.Store(refusal)
	close(g.refused)
	m := g.member
	m.log.Error(`another machine has this node's identity; stopping all tasks here, see "shoal doctor"`, zap.String("holder", refusal.Holder))
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() { g.stopEverything(ctx) })
	for range notify.NowAndEvery(ctx, session.DuplicateReportInterval) {
		g.askLeader(ctx, true)
	}
	return ctx.Err()
}

// stopEverything removes the node's IP addresses, which the other machine with the same identity also has,
// and stops the node's containers.
func (g *cloneGuard) stopEverything(ctx context.Context) {
	m := g.member
	errs := []error{m.nodenet.Clear(), m.mesh.Clear(ctx)}
	if m.mesh.networkless == "" {
		errs = append(errs, m.floating.Clear())
	}
	if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot remove the node's IP addresses and published ports from this machine", zap.Error(err))
	}
	logged := false
	for range notify.NowAndEvery(ctx, stopRetryInterval) {
		err := g.stopContainers(ctx)
		if err == nil {
			return
		}
		if !logged && ctx.Err() == nil {
			logged = true
			m.log.Warn("cannot stop the tasks on this machine; retrying", zap.Error(err))
		}
	}
}

// stopContainers stops the containers of all tasks. It does not remove them, because that would also delete
// their anonymous volumes.
func (g *cloneGuard) stopContainers(ctx context.Context) error {
	engine := g.member.engine
	containers, err := engine.Tasks.List(ctx, g.member.parts.Record.Get().ClusterID)
	if err != nil {
		return err
	}
	var stops errgroup.Group
	for _, c := range containers {
		if c.Phase == task.Running || c.HookRuns {
			stops.Go(func() error { return engine.Tasks.Stop(ctx, c.ID) })
		}
	}
	return stops.Wait()
}

// problem explains why this machine is excluded from the cluster, or returns "" if it is not excluded. g is
// nil on a locked manager.
func (g *cloneGuard) problem() string {
	if g == nil || g.refusal.Load() == nil {
		return ""
	}
	return fmt.Sprintf("this machine at %s was refused and runs no tasks: the machine at %s has the same node identity, so one is a clone of the other",
		g.ownAddr().Addr(), g.refusal.Load().Holder)
}

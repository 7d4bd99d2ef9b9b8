package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/task/stay"
	"github.com/shoal-cluster/shoal/task/volume"
)

// member is a node in a cluster. It implements membership.Member.
type member struct {
	parts membership.Parts
	*local
	peers   *peers        // nil while the manager is locked (autolock)
	manager *manager      // nil on a worker, and while the manager is locked (autolock)
	facts   *collect.Node // nil while the manager is locked (autolock)
	renewer *ca.Renewer   // nil while the manager is locked (autolock)
	keeper  *stay.Keeper  // nil while the manager is locked (autolock)
	removed func() string // returns advice for the user if the node was removed from the cluster; nil while the manager is locked
	guard   *cloneGuard   // nil while the manager is locked (autolock)
	volumes *volume.Agent // nil while the manager is locked (autolock)
	work    []func(context.Context) error
}

func (m *member) Parts() *membership.Parts { return &m.parts }

// Listen opens the network driver's socket. Call it before anything slow, because Docker Engine waits for
// this socket while it starts.
func (m *member) Listen() error {
	if err := m.net.DropUntilConfigured(); err != nil {
		m.log.Error("cannot set the default firewall rules; containers are unfiltered until the managers send the first state", zap.Error(err))
	}
	return m.plugin.Listen()
}

// Run runs the node's cluster components until ctx is canceled or a component fails.
func (m *member) Run(ctx context.Context) (err error) {
	// The network driver stops last, because containers that start during the shutdown need it.
	driver, stop := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- m.plugin.Run(driver) }()
	defer func() {
		stop()
		err = errors.Join(err, <-served)
	}()
	if m.guard != nil {
		return m.guard.run(ctx, m.runParts)
	}
	return m.runParts(ctx)
}

// runParts runs everything but the network driver.
func (m *member) runParts(ctx context.Context) error {
	if err := m.startUnderlay(ctx); err != nil {
		return err
	}
	if m.volumes != nil { // The last round needs a leader, so it comes before the leadership transfer.
		var release func()
		ctx, release = m.volumes.UntilReplicated(ctx)
		defer release()
	}
	if m.manager != nil {
		if err := m.renewer.SignOwnIfExpired(m.manager.clusterOnDisk); err != nil {
			return err
		}
		var release func()
		ctx, release = m.manager.UntilTransferred(ctx)
		defer release()
	}
	if m.keeper != nil {
		if saved := m.keeper.Load(); saved != nil {
			m.worker.Resume(stay.Staying(saved))
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range m.work {
		g.Go(func() error { return run(ctx) })
	}
	return g.Wait()
}

// work returns the long-running functions of the node's local components, except for the network driver.
func (l *local) work() []func(context.Context) error {
	work := []func(context.Context) error{l.worker.Run, l.nodenet.Run, l.net.Run, l.mesh.Run, l.nameServer.Run, l.usage.Record, l.logs.Run}
	if l.mesh.networkless == "" {
		work = append(work, l.floating.Run)
	}
	return work
}

// online is called when a session with the leader starts and ends.
func (l *local) online(yes bool) {
	l.worker.Online(yes)
	l.attachments.Online(yes)
	l.floating.Online(yes)
	l.session.online(yes)
}

// mute stops or resumes sending new connections from this node to the tasks on another node.
func (l *local) mute(nodeID string, yes bool) {
	l.nameServer.Mute(nodeID, yes)
	if err := l.mesh.Mute(context.Background(), nodeID, yes); err != nil {
		l.log.Error("cannot change which nodes get new connections", zap.String("node", nodeID), zap.Error(err))
	}
}

// Clear removes the cluster's containers, networks and other state from this machine. Call it after Run has returned.
func (m *member) Clear(ctx context.Context) error {
	var errs []error
	// The engine calls the driver when it removes containers and networks.
	if err := m.plugin.Listen(); err != nil {
		errs = append(errs, err)
	}
	pctx, stop := context.WithCancel(ctx)
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = m.plugin.Run(pctx) // If the network driver fails, the Docker Engine call below returns an error.
	}()
	clusterID := m.parts.Record.Get().ClusterID
	if err := m.engine.Tasks.RemoveAll(ctx, clusterID); errdefs.IsUnavailable(err) {
		errs = append(
			errs,
			fmt.Errorf(
				"the engine does not answer: containers of this cluster remain on it; remove them with: docker rm -f $(docker ps -aq --filter label=com.shoal.cluster.id=%s): %w",
				clusterID,
				err,
			),
		)
	} else if err != nil {
		errs = append(errs, fmt.Errorf("remove the cluster's containers: %w", err))
	}
	stop()
	<-served
	errs = append(errs, m.leases.Clear(), m.plugin.Clear(), m.nameServer.Clear(), m.mesh.Clear(ctx), m.net.Clear(ctx), m.nodenet.Clear())
	if m.mesh.networkless == "" {
		errs = append(errs, m.floating.Clear())
	}
	return errors.Join(errs...)
}

// booted returns when this host booted; zero if unknown.
func booted(now time.Time) time.Time {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return time.Time{}
	}
	return now.Add(-time.Duration(info.Uptime) * time.Second)
}

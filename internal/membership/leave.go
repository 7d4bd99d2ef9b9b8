package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/datalayout"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func (l *nodeLoop) leave(ctx context.Context, force bool) error {
	r, _ := l.Current()
	if r == nil {
		return errNotIn
	}
	if LoadRefusal(l.dir) != nil {
		// Do not notify the managers. Another machine has this node's identity, and the managers would
		// conclude that the other machine is leaving.
		return l.stopAndClean()
	}
	p := r.Parts()
	if p.Manager != nil {
		refusal := managerLeaveError(p.Manager.Remaining())
		if !force {
			return refusal
		}
		l.log.Warn("leaving although the cluster refused the demotion", zap.Error(refusal))
	}
	if err := p.announceLeave(ctx, force); err != nil {
		if api.ReasonOf(err).Code == api.ReasonNodeHasData {
			return err
		}
		if !force && p.Manager == nil {
			l.log.Warn("leaving without notifying the managers; they will see this node as Down", zap.Error(err))
		} else {
			l.log.Warn("leaving without notifying the managers", zap.Error(err))
		}
	}
	return l.stopAndClean()
}

// retire makes the node leave for "node rm --drain", unless it has got another identity or role since the leader asked for
// that. The leader has already checked the node's data.
func (l *nodeLoop) retire(ctx context.Context, nodeID string) {
	r, _ := l.Current()
	if r == nil || r.Parts().Record.Get().NodeID != nodeID || r.Parts().Role() != swarm.NodeRoleWorker {
		return
	}
	l.log.Info(`leaving the cluster because of "node rm --drain"`)
	if err := l.leave(ctx, true); err != nil {
		l.log.Error("cannot remove everything of the cluster from this node", zap.Error(err))
	}
}

// managerLeaveError returns the error for a manager that tries to leave without --force. It uses Swarm's wording where
// Swarm has an equivalent message.
func managerLeaveError(rest clusterapi.RemainingManagers) error {
	const is = "You are attempting to leave the swarm on a node that is participating as a manager. "
	switch {
	case rest.Managers == 0:
		return errdefs.ErrUnavailable.WithMessage(is + "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. ")
	case !rest.HasQuorum():
		return errdefs.ErrUnavailable.WithMessage(
			is + "Without a Raft quorum your swarm will be inaccessible: " + rest.Describe() + ". Use `--force` to suppress this message. ",
		)
	}
	return errdefs.ErrUnavailable.WithMessage(is + "Demote it first, or use `--force` to suppress this message. ")
}

// stopAndClean stops the cluster member and removes its files and network state. An error lists what could
// not be removed. The node has left the cluster even if an error is returned.
func (l *nodeLoop) stopAndClean() error {
	r := l.stop()
	l.mu.Lock()
	l.again, l.newRole = nil, false
	l.mu.Unlock()
	if r == nil {
		return l.wipe()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), startTimeout)
	defer cancel()
	return errors.Join(r.Clear(ctx), l.wipe())
}

// wipe removes the node's data from the data directory. It keeps the lock file, the daemon's log and the
// reverse proxy's directory, which the daemon has open. The identity file is removed first, so that the node
// is in no cluster if the daemon crashes partway through.
func (l *nodeLoop) wipe() error {
	if err := l.wipeExceptLogs(); err != nil {
		return err
	}
	return l.removeData(datalayout.Paths(datalayout.ClusterData)...)
}

// wipeExceptLogs keeps the stored logs of tasks, and the content store with its images. They are valid in a restored
// cluster, and no backup has them.
func (l *nodeLoop) wipeExceptLogs() error {
	return l.removeData(datalayout.Paths(datalayout.Identity)...)
}

func (l *nodeLoop) removeData(names ...string) error {
	for _, name := range names {
		if err := os.RemoveAll(filepath.Join(l.dir, name)); err != nil {
			return fmt.Errorf("remove the node's data: %w", err)
		}
	}
	return nil
}

// announceLeave tells the managers that this node is leaving. A manager retries until the other managers have
// removed it from raft, as long as they have a quorum. A manager that left without being removed would still
// count toward the quorum, so in a cluster of two managers the remaining manager could not make any changes.
func (p *Parts) announceLeave(ctx context.Context, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if p.Locked != nil {
		return errdefs.ErrUnavailable.WithMessage("this manager is locked and cannot contact the other managers")
	}
	if err := p.Outside.Problem(); errors.Is(err, nodenet.ErrRemoved) {
		return err // This node was removed from the WireGuard network, so no other node accepts its packets.
	}
	if p.Manager == nil {
		if !force {
			if err := p.refusalToLeave(ctx); err != nil {
				return err
			}
		}
		return LeaveCall.Tell(ctx, p.Client.ToLeader, rpc.None{})
	}
	if p.Manager.others() == 0 || p.Manager.Replaced() != nil {
		// Either there is no other manager to notify, or this manager was replaced and one of the current
		// managers may have its node ID.
		return nil
	}
	for began := time.Now(); ; {
		err := p.leaveRaft(ctx)
		if err == nil || ctx.Err() != nil || errdefs.IsPermissionDenied(err) {
			return err
		}
		if time.Since(began) > quorumGracePeriod && !p.Manager.Remaining().HasQuorum() {
			return err
		}
		if !notify.Sleep(ctx, leavePause) {
			return err
		}
	}
}

// refusalToLeave returns the leader's refusal if this node has the last copy of any data. A leader that does not answer
// does not keep the node from leaving, because "node rm" checks the node's data again.
func (p *Parts) refusalToLeave(ctx context.Context) error {
	err := MayLeaveCall.Tell(ctx, p.Client.ToLeader, rpc.None{})
	answer, hasAnswered := errors.AsType[*rpc.AnswerError](err)
	if !hasAnswered || api.ReasonOf(err).Code != api.ReasonNodeHasData {
		return nil
	}
	return api.WithCode(errdefs.ErrFailedPrecondition.WithMessage(answer.Text), api.ReasonNodeHasData)
}

// leaveRaft asks the leader to remove this manager from raft. If this manager is the leader, it first
// transfers leadership, because a leader cannot remove itself and still respond to the request.
func (p *Parts) leaveRaft(ctx context.Context) error {
	if p.Manager.Leading() {
		if err := p.Manager.cfg.Raft.TransferLeadership(ctx, ""); err != nil {
			return err
		}
	}
	return LeaveCall.Tell(ctx, p.Client.ToLeader, rpc.None{})
}

const (
	// leaveTimeout bounds how long a leaving node waits for the managers.
	leaveTimeout = 20 * time.Second
	// leavePause is the delay between a manager's attempts to leave the cluster.
	leavePause = 200 * time.Millisecond
	// quorumGracePeriod is how long a leaving manager keeps retrying even though the other managers seem to have
	// no quorum. They may have just come back online.
	quorumGracePeriod = 3 * time.Second
)

package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/clusterapi"
	"shoal/cluster/nodenet"
	"shoal/internal/notify"
)

func (l *nodeLoop) leave(ctx context.Context, force bool) error {
	r, _ := l.Current()
	if r == nil {
		return errNotIn
	}
	p := r.Parts()
	if p.Manager != nil {
		refusal := leaving(p.Manager.Remaining())
		if !force {
			return refusal
		}
		l.log.Warn("leaving although the cluster refused the demotion", zap.Error(refusal))
	}
	if err := p.announceLeave(ctx); err != nil {
		if !force && p.Manager == nil {
			l.log.Warn("leaving without notice; the managers will see this node as Down", zap.Error(err))
		} else {
			l.log.Warn("leaving without notice to the managers", zap.Error(err))
		}
	}
	return l.stopAndClean()
}

// leaving returns the error for a manager that leaves without force, in Swarm's
// words where there are any.
func leaving(rest clusterapi.RemainingManagers) error {
	const is = "You are attempting to leave the swarm on a node that is participating as a manager. "
	switch {
	case rest.Managers == 0:
		return errdefs.ErrUnavailable.WithMessage(is + "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. ")
	case !rest.HasQuorum():
		return errdefs.ErrUnavailable.WithMessage(is + "Without a Raft quorum your swarm will be inaccessible: " + rest.Describe() + ". Use `--force` to suppress this message. ")
	}
	return errdefs.ErrUnavailable.WithMessage(is + "Demote it first, or use `--force` to suppress this message. ")
}

// stopAndClean stops the member and removes its files and network state. The error
// names what could not be removed; the node has left anyway.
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

// wipe removes the node's data from the data directory; the lock and the daemon's
// log stay, and the directory of the HTTP router, which the daemon keeps open. The
// identity goes first: after a crash in between, the node is in no cluster.
func (l *nodeLoop) wipe() error {
	for _, name := range []string{identityFile, restoreDir, restoredDir, "tls", "raft", "worker", "network", nodenet.Dir, "router/access", "router/tickets"} {
		if err := os.RemoveAll(filepath.Join(l.dir, name)); err != nil {
			return fmt.Errorf("remove what the node kept: %w", err)
		}
	}
	return nil
}

// announceLeave tells the managers that this node leaves. A manager tries until the
// others have removed it from raft, as long as they have a quorum: gone without notice
// it would still count, and the rest of two managers could decide nothing.
func (p *Parts) announceLeave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if p.Locked != nil {
		return errdefs.ErrUnavailable.WithMessage("this manager is locked and cannot speak to the others")
	}
	if err := p.Outside.Problem(); errors.Is(err, nodenet.ErrRemoved) {
		return err // no node takes its packets any more
	}
	if p.Manager == nil {
		return p.Client.AskLeader(ctx, PathLeave, nil, new(struct{}))
	}
	if p.Manager.others() == 0 || p.Manager.Replaced() != nil {
		return nil // no manager is left to tell, or those of today may have its node ID
	}
	for began := time.Now(); ; {
		err := p.leaveRaft(ctx)
		if err == nil || ctx.Err() != nil || errdefs.IsPermissionDenied(err) {
			return err
		}
		if time.Since(began) > quorumPatience && !p.Manager.Remaining().HasQuorum() {
			return err
		}
		if !notify.Sleep(ctx, leavePause) {
			return err
		}
	}
}

// leaveRaft makes another manager the leader, because a leader cannot remove itself and
// still answer, and asks it to remove this one.
func (p *Parts) leaveRaft(ctx context.Context) error {
	if p.Manager.Leading() {
		if err := p.Manager.cfg.Raft.TransferLeadership(ctx, ""); err != nil {
			return err
		}
	}
	return p.Client.AskLeader(ctx, PathLeave, nil, new(struct{}))
}

const (
	// leaveTimeout bounds how long a leaving node waits for the managers.
	leaveTimeout = 20 * time.Second
	// leavePause is the pause between two attempts of a leaving manager.
	leavePause = 200 * time.Millisecond
	// quorumPatience is how long a manager tries although the others seem to have no
	// quorum: they may have just come back.
	quorumPatience = 3 * time.Second
)

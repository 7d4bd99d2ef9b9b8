package deployapi

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// This file connects a run with the history of its stack.

func (e *execution) beginRelease(ctx context.Context) error {
	ctx, err := e.c.WithDeployment(ctx, control.Deployment{Stack: e.began.Status.Stack, Number: e.began.Number})
	if err != nil {
		return err
	}
	return releaseapi.Begin(ctx, e.c, e.began)
}

// RevertTarget implements executor.Journal. If the tasks of an earlier release have crashed, that release is reverted, too.
func (e *execution) RevertTarget() decide.RevertTarget {
	d := e.began
	target, previous := releases.RevertTarget(e.c.View(), d.Status.Stack, cmp.Or(d.CrashedRelease, d.Status.ID))
	return decide.RevertTarget{Release: target, IsWholeStack: target != previous || d.CrashedRelease != ""}
}

// BeginRevert implements executor.Journal.
func (e *execution) BeginRevert(ctx context.Context, failure api.ReleaseEnding) error {
	return e.endRelease(ctx, failure, func(tx *store.Tx, d *api.StoredDeployment) error { return tx.Put(d) })
}

// endRelease ends the open release, and passes a copy of the deployment to change in the same transaction.
func (e *execution) endRelease(ctx context.Context, ending api.ReleaseEnding, change func(*store.Tx, *api.StoredDeployment) error) error {
	if e.mayOnlyCreate() {
		ending.After = nil // The dependencies of existing services are not the submitter's to change.
	}
	var logging sync.Once // The transaction may be repeated, and its result must not come before the last event.
	return releaseapi.End(ctx, e.c, e.began, ending, func(tx *store.Tx, made releaseapi.Recorded) error {
		d, err := e.current(&tx.View)
		if err != nil {
			return err
		}
		if made.Release.ID == d.Status.ID {
			d.Status.Release = made.Release.Number
		}
		logging.Do(func() {
			switch {
			case made.Problem != nil:
				text := "this deployment could not be recorded in the stack's release history: " + made.Problem.Error()
				e.Log(api.DeploymentEvent{Type: api.EventWarning, Text: text})
			case made.Release.Number != 0:
				e.Log(api.DeploymentEvent{Type: api.EventReleased, Name: d.Status.Stack, Release: &made.Release})
			}
		})
		return change(tx, d)
	})
}

func (e *execution) mayOnlyCreate() bool {
	submitter, err := e.c.As(control.CallerOf(e.began.Submitter))
	return err == nil && submitter.MayOnlyCreate(e.began.Status.Stack)
}

// maxProblem limits the line that describes a failure in the list of deployments.
const maxProblem = 500

func (e *execution) storeOutcome(ctx context.Context, outcome executor.Outcome) error {
	isWatched := outcome.Result == api.ReleaseSucceeded && !e.began.Status.GoesBack() && !e.mayOnlyCreate()
	return e.endRelease(ctx, outcome.Ending, func(tx *store.Tx, d *api.StoredDeployment) error {
		s := &d.Status
		s.Result, s.Problem, s.EndedAt = outcome.Result, fmt.Sprintf("%.*s", maxProblem, outcome.Problem), e.c.Now().UTC()
		s.ReturnedTo = outcome.ReturnedTo
		if err := tx.Put(&api.DeploymentLog{Meta: api.Meta{ID: d.ID}, Events: e.log.Events(), Error: outcome.Error}); err != nil {
			return err
		}
		d.Watched = newRevisions(&tx.View, d)
		if !isWatched || len(d.Watched)+len(d.Earlier) == 0 {
			return deployments.Finish(tx, d, e.c.Now())
		}
		s.Phase = api.DeploymentWatching
		return tx.Put(d)
	})
}

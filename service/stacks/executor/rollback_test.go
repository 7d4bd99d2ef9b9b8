package executor

import (
	"errors"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// A rollback that finds a service on its way to the release's spec must not report success before that update has ended.
func TestRollbackFollowsUpdateInProgress(t *testing.T) {
	for state, follows := range map[swarm.UpdateState]bool{
		swarm.UpdateStateUpdating:          true,
		swarm.UpdateStateCompleted:         false,
		swarm.UpdateStateRollbackCompleted: false,
	} {
		a := &applier{execution: newExecution(&textLog{}), release: 1}
		had := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: state}}
		done, err := a.applyService(t.Context(), planner.Operation{Verb: planner.VerbKeep, Had: had})
		if err != nil {
			t.Fatal(err)
		}
		if got := done.changed && done.before == nil; got != follows {
			t.Errorf("update state %q: the rollback follows the update: %t, want %t", state, got, follows)
		}
	}
}

// The next rollback continues an unfinished rollback, but takes back a failed one.
func TestRollbackIsUnfinishedIfARequestFails(t *testing.T) {
	lost := errors.New("the leader of the swarm does not answer")
	for _, c := range []struct {
		rollbackTo uint64
		err        error
		want       api.ReleaseResult
	}{
		{2, lost, api.ReleaseUnfinished},
		{2, &events.RolloutError{Result: api.ReleaseFailed}, api.ReleaseFailed},
		{2, errdefs.ErrPermissionDenied, api.ReleaseFailed},
		{0, lost, api.ReleaseFailed},
	} {
		d := newExecution(&textLog{})
		d.rollbackTo = c.rollbackTo
		if got := d.resultOf(c.err); got != c.want {
			t.Errorf("target %d, error of type %T: the result is %q, want %q", c.rollbackTo, c.err, got, c.want)
		}
	}
}

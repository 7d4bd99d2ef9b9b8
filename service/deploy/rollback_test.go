package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// A rollback that finds a service on its way to the release's spec must not report success before that update has ended.
func TestRollbackFollowsUpdateInProgress(t *testing.T) {
	for state, follows := range map[swarm.UpdateState]bool{
		swarm.UpdateStateUpdating:          true,
		swarm.UpdateStateCompleted:         false,
		swarm.UpdateStateRollbackCompleted: false,
	} {
		a := &applier{deployment: &deployment{}, release: 1}
		had := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: state}}
		done, err := a.applyService(t.Context(), Operation{Verb: VerbKeep, had: had})
		if err != nil {
			t.Fatal(err)
		}
		if got := done.changed && done.before == nil; got != follows {
			t.Errorf("update state %q: the rollback follows the update: %t, want %t", state, got, follows)
		}
	}
}

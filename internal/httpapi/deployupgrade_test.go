package httpapi

import (
	"errors"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// storeAsLastRelease gives the history of the stack the form in which release 0.6.0 stores it. That release opens the release
// of a revert only after the revert's plan.
func (s shop) storeAsLastRelease(hasPlannedRevert bool) {
	s.must(s.node.store.Update(s.t.Context(), func(tx *store.Tx) error {
		stack := releases.Stack(&tx.View, "shop")
		order := &api.DeploymentOrder{Meta: api.Meta{ID: "order"}, Stack: "shop", Last: stack.Last, Winner: stack.Winner}
		err := errors.Join(tx.Delete(stack.Kind(), stack.ID), tx.Put(order), tx.Delete(api.KindDataVersion, api.DataVersionID))
		for _, r := range releases.Of(&tx.View, "shop") {
			if r.Reverts != "" && !hasPlannedRevert {
				err = errors.Join(err, releases.Delete(tx, r))
				continue
			}
			old := *r
			old.Type, old.Reverts, old.Standing = "", "", api.Standing{}
			err = errors.Join(err, tx.Put(&old))
		}
		return err
	}))
}

func TestDeploymentOfTheLastReleaseEndsWhole(t *testing.T) {
	for name, request := range map[string]int32{"before its failure": 0, "before the plan of its revert": 1, "during its revert": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			isHeld := s.holdLeaderAt(request)
			result := s.begin(2, wholeStack)
			if request == 0 {
				s.runner.stop()
			}
			s.failJob()
			eventually(t, isHeld)
			s.runner.stop()

			s.storeAsLastRelease(request > 1)
			s.must(migration.Prepare(t.Context(), s.node.store))
			s.runner.start()
			wantRollout(t, result(), api.ReleaseFailed, "stack shop was rolled back to release 1")
			s.wantImages("api=app:1 migrate=app:1 web=app:1")
			s.wantHistory("succeeded, failed, rolled back")
		})
	}
}

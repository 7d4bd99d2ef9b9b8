package releaseapi_test

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// announce begins a deployment, and returns the context of its requests.
func (w *world) announce() context.Context {
	w.T.Helper()
	number := w.number(endpoint.Announcement{})
	ctx, err := w.WithDeployment(w.T.Context(), control.Deployment{Stack: "shop", Number: number})
	w.must(err)
	return ctx
}

// TestOrderIsCheckedWithTheWrite lets a later deployment take over after a request of the earlier one has been admitted.
func TestOrderIsCheckedWithTheWrite(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	earlier, later := w.announce(), w.announce()
	announced, _ := control.DeploymentOf(later)
	request := api.DeploymentRequest{ID: "later", Number: announced.Number}
	_, err := deployments.Submit(t.Context(), w.Store, deployments.Submission{Stack: "shop", Request: request, Now: w.now})
	w.must(err)

	controltest.WantError(t, serviceapi.Remove(earlier, w.Control, "shop_web"), errdefs.IsConflict, "later deployment")
	err = releaseapi.Begin(earlier, w.Control, &api.StoredDeployment{Status: api.DeploymentStatus{ID: "earlier", Stack: "shop"}})
	controltest.WantError(t, err, errdefs.IsConflict, "later deployment")
	w.must(serviceapi.Remove(later, w.Control, "shop_web"))
}

func TestOrderOutlivesItsStack(t *testing.T) {
	w := newWorld(t)
	_, err := releaseapi.BeginRemoval(t.Context(), w.Control, "shop")
	w.must(err)
	again := w.check()
	if order := releases.Stack(w.View(), "shop"); order.Winner != 1 || again < time.Hour {
		t.Fatalf("the order is %+v, and the next check is in %s", order, again)
	}
	w.now = w.now.Add(again)
	if again := w.check(); again != 0 || len(releases.Stacks(w.View())) != 0 {
		t.Errorf("objects of %v are left, and the next check is in %s", releases.Stacks(w.View()), again)
	}
}

func TestAttemptOutlastsAnEarlierRollback(t *testing.T) {
	w := newWorld(t)
	for _, image := range []string{"web:1", "web:2", "web:3"} {
		w.deployImage(ok, image)
	}
	rollback := w.begin(api.DeploymentStatus{RollbackTo: 2})
	w.refuse()
	w.set("web", controltest.Image("web:2"))
	w.end(rollback, api.ReleaseEnding{Result: ok})
	w.wantRollback(0, 4)
}

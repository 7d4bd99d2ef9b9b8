package deployapi

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

func TestBuildingDeploymentWaitsForARestore(t *testing.T) {
	w, ctx := controltest.New(t), t.Context()
	w.Upgraded("node1", true)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	password := func(value string) []api.Variable { return []api.Variable{{Name: "PASSWORD", Value: secret.New(value)}} }
	building, err := releaseapi.Announce(ctx, w.Control, "shop", endpoint.Announcement{})
	must(err)
	up := func(value string) error {
		stack, err := json.Marshal(compose.Stack{Name: "shop", Sources: &api.ComposeSources{Variables: password(value)}})
		must(err)
		request := api.DeploymentRequest{ID: "up", Number: building.Number, Stack: stack}
		if err := checkRestoredVariables(w.View(), "shop", &request); err != nil {
			return err
		}
		_, err = w.SubmitDeployment(ctx, "shop", request)
		return err
	}
	_, err = w.SubmitDeployment(ctx, "shop", api.DeploymentRequest{ID: "restore", Backup: "1-0badcafe"})
	must(err)
	if err := up("new"); !errors.Is(err, deployments.ErrBusy) {
		t.Fatalf("during the restore: %v", err)
	}
	must(variableapi.Restore(ctx, w.Control, "shop", password("old"), nil, nil))
	must(w.Store.Update(ctx, func(tx *store.Tx) error {
		return deployments.Finish(tx, api.Clone(deployments.Last(&tx.View, "shop")), w.Now())
	}))
	if err := up("new"); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("with the password from before the restore: %v", err)
	}
	must(up("old"))
}

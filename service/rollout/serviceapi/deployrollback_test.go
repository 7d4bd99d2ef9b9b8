package serviceapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestRollbackByADeploymentIsAutomatic(t *testing.T) {
	for byDeployment, want := range map[bool]api.ReasonCode{true: api.ReasonTaskFailed, false: api.ReasonRollbackRequested} {
		w := controltest.New(t)
		s := w.Create(controltest.Spec("web"))
		next := controltest.Spec("web")
		next.TaskTemplate.ForceUpdate++
		ctx := t.Context()
		err := serviceapi.Update(ctx, w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
		if err == nil && byDeployment {
			ctx, err = w.Control.WithDeployment(ctx, control.Deployment{Stack: "shop", Number: 1})
		}
		if err == nil {
			err = serviceapi.Update(ctx, w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true})
		}
		if err != nil {
			t.Fatal(err)
		}
		s = w.Service(s.ID)
		if got := s.UpdateReason; got.Code != want {
			t.Errorf("stored %+v, want %s", got, want)
		}
	}
}

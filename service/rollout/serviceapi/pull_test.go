package serviceapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestPullForAnExclusiveServiceIsLeftToItsUpdate(t *testing.T) {
	w := upgradedWorld(t)
	w.Create(controltest.Spec("db", withLabels(api.ExclusiveLabel, "true")))
	var in feature.Body[endpoint.PullRequest]
	in.Ref, in.Body.Image = "db", "db:2"
	if result, err := serviceapi.HandlePull(t.Context(), w.Control, in); err != nil || result.Error != "" {
		t.Errorf("got %+v, %v, want no error", result, err)
	}
}

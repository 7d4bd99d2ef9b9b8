package serviceapi_test

import (
	"testing"

	"shoal/cluster/api"
	"shoal/cluster/endpoint"
	"shoal/internal/test/controltest"
	"shoal/service/control/feature"
	"shoal/service/rollout/serviceapi"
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

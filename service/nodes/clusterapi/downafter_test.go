package clusterapi_test

import (
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestDownAfterSetting(t *testing.T) {
	w := controltest.New(t)
	set := func(value string) error {
		cl := w.View().Cluster()
		spec := cl.Spec
		spec.Labels = map[string]string{api.DownAfterLabel: value}
		return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
	}
	controltest.WantError(t, set("15"), errdefs.IsInvalidArgument, `(--node-down-after): "15" must be a duration`)
	if err := set("15s"); err != nil {
		t.Fatal(err)
	}

	// A cluster recovery that specifies a different setting keeps the --node-down-after setting.
	var recovery swarm.InitRequest
	recovery.Spec.Labels = map[string]string{api.ImageGCLabel: "80%"}
	if err := clusterapi.Merge(t.Context(), w.Control, recovery); err != nil {
		t.Fatal(err)
	}
	if cl := w.View().Cluster(); cl.DownAfter() != 15*time.Second || cl.ImageGC() != 80 {
		t.Errorf("labels after the recovery: %v", cl.Spec.Labels)
	}
}

func TestOfflineSecretsSetting(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	set := func(value string) error {
		cl := w.View().Cluster()
		spec := cl.Spec
		spec.Labels = map[string]string{api.OfflineSecretsLabel: value}
		return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
	}
	controltest.WantError(t, set("maybe"), errdefs.IsInvalidArgument, "shoal.offline-secrets=maybe: must be true or false")
	if err := set("true"); err != nil {
		t.Fatal(err)
	}
}

package clusterapi_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestNodesOfEarlierReleases(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	tokens := w.View().Cluster().JoinTokens
	join := func(token string, features []api.Feature) (*clusterapi.NodeCredentials, error) {
		csr, _ := controltest.CertificateRequest(t)
		request := clusterapi.JoinRequest{Token: secret.New(token), Request: csr, Addr: "10.0.0.3:2377", Features: features}
		return clusterapi.Admit(t.Context(), w.Control, request)
	}
	for _, token := range []string{tokens.Worker, tokens.Manager} {
		for _, features := range [][]api.Feature{{"underlay"}, api.FeaturesOf(api.OldestVersion - 1)} {
			_, err := join(token, features)
			controltest.WantError(t, err, errdefs.IsFailedPrecondition, api.TooOld)
		}
	}
	joined, err := join(tokens.Worker, api.FeaturesOf(api.OldestVersion))
	if err != nil {
		t.Fatal(err)
	}
	promote := func() error {
		n, _ := w.View().Nodes.Get(joined.NodeID)
		spec := n.Spec
		spec.Role = swarm.NodeRoleManager
		return clusterapi.UpdateNode(t.Context(), w.Control, n.ID, n.Version, spec)
	}
	controltest.WantError(t, promote(), errdefs.IsFailedPrecondition, "data in a newer format")
	_, err = join(tokens.Manager, api.FeaturesOf(api.OldestVersion))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "data in a newer format")

	w.Upgraded(joined.NodeID, true)
	if err := promote(); err != nil {
		t.Error(err)
	}

	w.Unconverted()
	if _, err := join(tokens.Manager, api.FeaturesOf(api.OldestVersion)); err != nil {
		t.Errorf("before the data is converted: %v", err)
	}
}

func TestNewerSettingWaitsForTheClusterVersion(t *testing.T) {
	v := controltest.New(t).View()
	known := []api.Setting{{Label: "shoal.next.", Since: api.CurrentVersion + 1}}
	labels := map[string]string{"shoal.next.a": "b"}
	err := control.RequireSettings(v, known, labels, nil)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "the label shoal.next.a needs cluster version")
	if err := control.RequireSettings(v, known, labels, labels); err != nil {
		t.Errorf("a label that does not change is refused: %v", err)
	}
}

func TestNewerLabelKeepsOlderManagersOut(t *testing.T) {
	known := api.KnownSettings
	t.Cleanup(func() { api.KnownSettings = known })
	api.KnownSettings = slices.Clone(known)
	i := slices.IndexFunc(known, func(s api.Setting) bool { return s.Label == api.NoHomeLabel })
	api.KnownSettings[i].Since = api.CurrentVersion

	w := controltest.New(t)
	w.Upgraded("node1", true)
	w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.NoHomeLabel: "/cache"} }))
	err := control.CheckManagerVersion(w.View(), api.OldestVersion, "upgrade")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "service web has the label shoal.no-home")
}

package clusterapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/secret"
	"shoal/internal/test/controltest"
	"shoal/service/nodes/clusterapi"
	"shoal/service/rollout/serviceapi"
)

// TestOlderNodesAndNewerSettings checks both directions: a setting waits for all nodes, and a manager must know the
// settings that are in use.
func TestOlderNodesAndNewerSettings(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	tokens := w.View().Cluster().JoinTokens
	join := func(token string, features []api.Feature) (*clusterapi.NodeCredentials, error) {
		csr, _ := controltest.CertificateRequest(t)
		request := clusterapi.JoinRequest{Token: secret.New(token), Request: csr, Addr: "10.0.0.3:2377", Features: features}
		return clusterapi.Admit(t.Context(), w.Control, request)
	}
	noHome := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.NoHomeLabel: "/cache"} }
	web := w.Create(controltest.Spec("web", noHome))

	_, err := join(tokens.Worker, []api.Feature{"underlay"})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "upgrade it to 0.4.0")
	_, err = join(tokens.Manager, api.FeaturesOf(api.Version04))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "service web has the label shoal.no-home")
	joined, err := join(tokens.Worker, api.FeaturesOf(api.Version04))
	if err != nil {
		t.Fatal(err)
	}
	promote := func() error {
		n, _ := w.View().Nodes.Get(joined.NodeID)
		spec := n.Spec
		spec.Role = swarm.NodeRoleManager
		return clusterapi.UpdateNode(t.Context(), w.Control, n.ID, n.Version, spec)
	}
	controltest.WantError(t, promote(), errdefs.IsFailedPrecondition, "before you promote it")
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("db", noHome), "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "the label shoal.no-home needs cluster version 0.5")
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels["team"] = "a" }) // A label that does not change stays allowed.

	w.Upgraded(joined.NodeID, true)
	w.Create(controltest.Spec("db", noHome))
	if err := promote(); err != nil {
		t.Error(err)
	}
}

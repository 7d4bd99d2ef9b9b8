package clusterapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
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

func TestNewerSettingWaitsForAllNodes(t *testing.T) {
	w := controltest.New(t)
	decline := func() error {
		cl := w.View().Cluster()
		spec := cl.Spec
		spec.Labels = map[string]string{api.WireGuardLabel: "false"}
		return clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
	}
	w.Upgraded("node1", false)
	controltest.WantError(t, decline(), errdefs.IsFailedPrecondition, `node n1 runs an older version of shoal: upgrade it with "shoal swarm upgrade"`)
	for _, isUpgraded := range []bool{true, false} { // An older node that joins later does not block other changes.
		w.Upgraded("node1", isUpgraded)
		if err := decline(); err != nil {
			t.Error(err)
		}
	}
}

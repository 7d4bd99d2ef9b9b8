package control_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/clusterapi"
	"shoal/service/control"
	"shoal/service/control/controltest"
	"shoal/service/serviceapi"
)

func TestNewerValuesNeedUpgradedNodes(t *testing.T) {
	w := controltest.New(t)
	older := slices.DeleteFunc(api.Features(), func(f api.Feature) bool { return f == api.FeatureValueSyntax })
	setFeatures := func(features []api.Feature) {
		n, _ := w.View().Nodes.Get("node1")
		n = api.Clone(n)
		n.Features = features
		w.Put(n)
	}
	createService := func(name, timeout string) error {
		spec := controltest.Spec(name)
		spec.Labels = map[string]string{"shoal.start-timeout": timeout}
		_, err := serviceapi.Create(t.Context(), w.Control, spec, "")
		return err
	}
	updateCluster := func() error {
		cluster := api.Clone(w.View().Cluster())
		cluster.Spec.Labels = map[string]string{control.BackupEvery: "7d"}
		return clusterapi.Update(t.Context(), w.Control, cluster.Version, cluster.Spec, swarm.UpdateFlags{})
	}

	setFeatures(older)
	controltest.WantError(t, createService("days", "1d"), errdefs.IsFailedPrecondition, "label shoal.start-timeout=1d: node n1 runs an older")
	controltest.WantError(t, updateCluster(), errdefs.IsFailedPrecondition, `write "168h" instead`)
	if err := createService("hours", "24h"); err != nil {
		t.Fatal(err)
	}
	if err := control.LabelsKnownTo(w.View(), older, "it does not know"); err != nil {
		t.Error(err)
	}

	setFeatures(api.Features())
	if err := updateCluster(); err != nil {
		t.Fatal(err)
	}
	err := control.LabelsKnownTo(w.View(), older, "it does not know")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "the swarm has the label shoal.backup-every=7d")
	if err := createService("days", "1d"); err != nil {
		t.Fatal(err)
	}
}

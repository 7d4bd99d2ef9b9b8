package clusterapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestPrivateSource(t *testing.T) {
	w := controltest.New(t)
	set := func(value string) error {
		c := w.View().Cluster()
		spec := c.Spec
		spec.Labels = map[string]string{api.PrivateSourceLabel: value}
		return clusterapi.Update(t.Context(), w.Control, c.Version, spec, swarm.UpdateFlags{})
	}
	controltest.WantError(t, set("maybe"), errdefs.IsInvalidArgument, "shoal.http.private-source=maybe: must be true or false")
	if err := set("true"); err != nil || !w.View().Cluster().HasPrivateSource() {
		t.Fatalf("the setting is not on: %v", err)
	}

	overlapping := controltest.Overlay("wide", controltest.InSubnet(network.IPAMConfig{Subnet: "10.55.0.0/16"}))
	_, err := networkapi.Create(t.Context(), w.Control, overlapping)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "10.55.255.0/24 of the reverse proxy")
	if err := set("false"); err != nil {
		t.Fatal(err)
	}
	w.CreateNetwork(overlapping)
	controltest.WantError(t, set("true"), errdefs.IsInvalidArgument, "overlaps 10.55.0.0/16 of network wide")

	request := swarm.InitRequest{DefaultAddrPool: []string{"10.55.255.0/24"}}
	request.Spec.Labels = map[string]string{api.PrivateSourceLabel: "true"}
	_, err = clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: request})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "of network ingress")
}

package clusterapi_test

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestOldWorkerCannotJoinWhileAServiceHasARange(t *testing.T) {
	w := newTokenWorld(t)
	spec := controltest.Spec("pbx", controltest.Publish(controltest.Ingress(80, 8000)))
	spec.Labels = map[string]string{api.HostIPLabel: "127.0.0.1:8000-8010"}
	w.Create(spec)
	token := w.View().Cluster().JoinTokens.Worker

	csr, _ := controltest.CertificateRequest(t)
	old := clusterapi.JoinRequest{Token: secret.New(token), Request: csr, Features: api.FeaturesOf(api.OldestVersion), Addr: "10.255.0.2:2377"}
	_, err := clusterapi.Admit(t.Context(), w.Control, old)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "upgrade shoal on this machine before it joins")

	if _, err := w.join(token); err != nil {
		t.Errorf("a worker of this release: %v", err)
	}
}

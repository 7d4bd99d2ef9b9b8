package buildapi_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

func (*engines) ExportImage(_ context.Context, _, id, _ string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(id)), nil
}

func TestPolicyScansBuilds(t *testing.T) {
	w, _ := clusterWithEngines(t)
	for n := range w.View().Nodes.All() {
		w.Upgraded(n.ID, true)
	}
	scanner := &controltest.Facts{}
	w.Facts = scanner
	policy := api.PolicySpec{MaxSeverity: api.SeverityHigh, Scanner: "http://scanner.test"}
	w.Policy("scan", policy)
	_, _, err := buildapi.Start(t.Context(), w.Control, request("shop"))
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "with --scan-builds")

	policy.ScanBuilds = true
	w.Policy("scan", policy)
	good := buildBoth(t, w.Control, "good")
	id := w.Create(controltest.Spec("shop_web", good.deploy)).ID
	w.Create(controltest.Spec("shop_worker", good.deploy))
	if diff := cmp.Diff([]string{"scan good@linux/amd64", "scan good@linux/arm64"}, scanner.Asked); diff != "" {
		t.Errorf("the image of each platform must be scanned once:\n%s", diff)
	}

	scanner.Found = []api.Finding{{ID: "CVE-1", Severity: api.SeverityCritical}}
	err = w.ChangeAs(w.Control, id, buildBoth(t, w.Control, "bad").deploy)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "CVE-1 is critical")

	scanner.Found, scanner.Away = nil, errors.New("connection refused")
	err = w.ChangeAs(w.Control, id, buildBoth(t, w.Control, "unknown").deploy)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "connection refused")
}

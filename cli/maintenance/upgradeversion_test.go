package maintenance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

func TestUpgradeNeedsTheOldestClusterVersion(t *testing.T) {
	check := func(has api.ClusterVersion, target string) error {
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.MaintenanceStatus{ClusterVersion: has})
		}))
		defer leader.Close()
		return CheckClusterVersion(t.Context(), client.New(leader.URL, leader.Client().Transport), target)
	}
	const tooOld = api.OldestVersion - 1
	if err := check(tooOld, release.Number); err == nil || !strings.Contains(err.Error(), "to "+release.OldestPeer+" first") {
		t.Errorf("an upgrade that skips a release: %v", err)
	}
	for has, target := range map[api.ClusterVersion]string{tooOld: release.OldestPeer, api.OldestVersion: release.Number} {
		if err := check(has, target); err != nil {
			t.Errorf("from %s to %s: %v", has, target, err)
		}
	}
}

package maintenance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

func TestUpgradeNeedsTheOldestClusterVersion(t *testing.T) {
	check := func(has api.ClusterVersion, target string) error {
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.MaintenanceStatus{ClusterVersion: has})
		}))
		defer leader.Close()
		return CheckClusterVersion(t.Context(), client.New(leader.URL, leader.Client().Transport), target)
	}
	if err := check(api.Version04, "0.6.0"); err == nil || !strings.Contains(err.Error(), "to 0.5.0 first") {
		t.Errorf("an upgrade that skips 0.5.0: %v", err)
	}
	for has, target := range map[api.ClusterVersion]string{api.Version04: "0.5.0", api.Version05: "0.6.0"} {
		if err := check(has, target); err != nil {
			t.Errorf("from %s to %s: %v", has, target, err)
		}
	}
}

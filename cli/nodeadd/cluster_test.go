package nodeadd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

func TestCheckNoMaintenance(t *testing.T) {
	check := func(handler http.HandlerFunc) error {
		server := httptest.NewServer(handler)
		defer server.Close()
		c := cluster{manager: client.New(server.URL, server.Client().Transport)}
		return c.checkNoMaintenance(t.Context())
	}
	answer := func(run *api.Maintenance) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.MaintenanceStatus{Run: run})
		}
	}
	failure := func(status int, message string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(map[string]string{"message": message})
		}
	}
	if check(failure(http.StatusServiceUnavailable, "no leader")) == nil {
		t.Error("a failed request counted as no run")
	}
	if err := check(failure(http.StatusNotFound, "page not found")); err != nil {
		t.Errorf("an old manager: %v", err)
	}
	if err := check(answer(nil)); err != nil {
		t.Errorf("no run: %v", err)
	}
	if check(answer(&api.Maintenance{State: api.MaintenanceRunning})) == nil {
		t.Error("a run was ignored")
	}
}

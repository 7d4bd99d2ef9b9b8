package swarm

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func TestHostNamesOfRoutes(t *testing.T) {
	routes := []api.HTTPRoute{
		{Rule: "Host(`b.example.com`) && PathPrefix(`/a.b`) || Host(`a.example.com`, `192.0.2.1`)"},
		{Rule: "Host(`b.example.com`) || Host(`app.localhost`)"},
	}
	if got := hostNames(routes); !slices.Equal(got, []string{"a.example.com", "b.example.com"}) {
		t.Errorf("got %q", got)
	}
}

func TestIsBackupFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for arg, want := range map[string]bool{
		"-":                          true,
		"cluster.backup":             true,
		"dumps/admin@host:1":         true,
		"s3://bucket/shoal":          false,
		"ssh://backup@nas/srv/shoal": false,
		"backup@nas:/srv/shoal":      false,
		"backup@nas:shoal":           false,
		"backup@[fd00::1]:shoal":     false,
	} {
		if got := IsBackupFile(arg); got != want {
			t.Errorf("IsBackupFile(%q) = %t, want %t", arg, got, want)
		}
	}
}

func TestRestoreNamesFloatingIPsThatDoNotWork(t *testing.T) {
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode([]api.AddressStatus{
			{Address: "192.0.2.1/24", Held: true},
			{Address: "192.0.2.2/24", Node: "h1"}, // The node is about to take it.
			{Address: "198.51.100.1/24", Problem: "no node is in its subnet"},
		})
	}))
	defer manager.Close()
	var page format.Page
	describeFloatingIPs(t.Context(), client.New(manager.URL, manager.Client().Transport), &page)
	var out strings.Builder
	if err := page.Flush(&out); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "198.51.100.1/24 does not work") || strings.Contains(got, "192.0.2.") {
		t.Errorf("got %q", got)
	}
}

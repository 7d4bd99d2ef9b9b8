package httpapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
)

func TestEachDeclarationHasOneHandler(t *testing.T) {
	table := (&server{}).table(features.Endpoints())
	handlers := map[string]int{}
	for _, r := range table {
		handlers[r.Method+" "+r.Pattern]++
	}
	for _, e := range endpoint.All() {
		if n := handlers[e.Method+" "+e.Path]; n != 1 {
			t.Errorf("endpoint.%s has %d handlers, want 1", e.Name, n)
		}
		// The order of the features must not matter, so no other route may match first.
		found, _ := table.Find(e.Method, e.PathTo("x"))
		if found == nil || found.Pattern != e.Path || found.Who != e.Rights || found.Where != (placement{e.RunsOn, e.AllowsStale, e.Repeatable, e.OldestClient}) {
			t.Errorf("a request to endpoint.%s gets the route %+v", e.Name, found)
		}
	}
}

func TestOwnEndpointsAreDeclared(t *testing.T) {
	for _, r := range (&server{}).dockerRoutes() {
		if strings.HasPrefix(r.Pattern, "/shoal/") && !strings.HasSuffix(r.Pattern, "{rest...}") {
			t.Errorf("%s %s is not part of Docker's API: declare it in package endpoint", r.Method, r.Pattern)
		}
	}
}

// TestFeatureEndpointsGetAControl checks what the handlers of features rely on: a Control, and bodies that are JSON.
func TestFeatureEndpointsGetAControl(t *testing.T) {
	for _, h := range features.Endpoints() {
		if h.Spec.RunsOn == endpoint.AnyNode || h.Spec.RequestMedia != "" || h.Spec.ResponseMedia != "" {
			t.Errorf("endpoint.%s runs on any node or has a stream: bind it in serverRoutes", h.Spec.Name)
		}
	}
}

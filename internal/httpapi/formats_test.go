package httpapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/test/golden"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// TestFormats checks the format of shoal's extensions to the Docker API, because clients and other managers
// depend on them.
func TestFormats(t *testing.T) {
	routes := map[string]string{}
	for _, r := range (&server{}).table(features.Endpoints()) {
		routes[r.Method+" "+r.Pattern] = ""
	}
	golden.Check(t, map[string]any{
		"routes":      routes,
		"headers":     []string{conditionHeader, undoneHeader, callerHeader},
		"secret":      new(secrets.Secret),
		"config":      new(secrets.ConfigFile),
		"replacement": new(endpoint.Replacement),
		"login":       new(endpoint.RegistryLogin),
		"registry":    new(endpoint.RegistryInfo),
		"caller":      new(access.Caller),
	})
}

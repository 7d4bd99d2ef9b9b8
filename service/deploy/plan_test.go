package deploy

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

func TestFileDifferencesAreRedacted(t *testing.T) {
	var secrets redact.Redactor
	secrets.Add(secret.New("zq7kx-password"))
	var p Plan
	p.Changes = []api.PlannedChange{{Fields: []api.Difference{{Field: "environment.V", New: "zq7kx-password"}}}}
	p.Redact(&secrets)
	if got := p.Changes[0].Fields[0].String(); got != "+ environment.V: [redacted]" {
		t.Errorf("got %q", got)
	}
}

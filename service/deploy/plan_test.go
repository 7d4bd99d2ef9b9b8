package deploy

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

func TestFileDifferencesAreRedacted(t *testing.T) {
	var secrets redact.Redactor
	secrets.Add(secret.New("zq7kx-password"))
	p := Plan{Changes: []Change{{fileDifferences: []string{"+ environment.V: zq7kx-password"}}}}
	p.Redact(&secrets)
	if got := p.Changes[0].FileDifferences(); !slices.Equal(got, []string{"+ environment.V: [redacted]"}) {
		t.Errorf("got %q", got)
	}
}

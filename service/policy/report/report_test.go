package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRead(t *testing.T) {
	for name, test := range map[string]struct {
		text string
		want []api.Finding
	}{
		"Trivy": {
			`{"SchemaVersion":2,"ArtifactName":"debian:12","Metadata":{"ImageID":"sha256:1"},"Results":[
			{"Target":"debian:12","Class":"os-pkgs","Vulnerabilities":[
				{"VulnerabilityID":"CVE-2023-1","PkgName":"zlib1g","InstalledVersion":"1.2","Status":"affected","Severity":"LOW","CVSS":{}},
				{"VulnerabilityID":"CVE-2024-3094","PkgName":"liblzma5","InstalledVersion":"5.6.1","FixedVersion":"5.6.2","Severity":"CRITICAL"}]},
			{"Target":"app","Class":"lang-pkgs"}]}`,
			[]api.Finding{
				{ID: "CVE-2024-3094", Severity: "critical", Package: "liblzma5", Version: "5.6.1", Fixed: "5.6.2"},
				{ID: "CVE-2023-1", Severity: "low", Package: "zlib1g", Version: "1.2"},
			},
		},
		"Trivy without findings": {`{"SchemaVersion":2,"ArtifactName":"scratch"}`, nil},
		"Clair": {
			`{"manifest_hash":"sha256:1","packages":{"7":{"id":"7","name":"openssl","version":"3.0.1"}},
			"vulnerabilities":{"90":{"id":"90","name":"CVE-2022-3602","severity":"IMPORTANT","normalized_severity":"High","fixed_in_version":"3.0.7"}},
			"package_vulnerabilities":{"7":["90"]}}`,
			[]api.Finding{{ID: "CVE-2022-3602", Severity: "high", Package: "openssl", Version: "3.0.1", Fixed: "3.0.7"}},
		},
		"ours": {
			`{"findings":[{"id":"CVE-1"},{"id":"CVE-1"},{"id":"CVE-2","severity":"Medium"}]}`,
			[]api.Finding{{ID: "CVE-2", Severity: "medium"}, {ID: "CVE-1", Severity: "unknown"}},
		},
	} {
		r, err := Read([]byte(test.text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if diff := cmp.Diff(test.want, r.Findings); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestReadRefuses(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                  "not a JSON object",
		`{"Results":[]}`:      "must come from Trivy",
		`{"findings":[{}]}`:   "has no id",
		`{"findings":"many"}`: "unknown report",
		`{"manifest_hash":"x","package_vulnerabilities":{"1":["2"]}}`: "does not describe that vulnerability",
		`{"findings":[{"id":"a","severity":"awful"}]}`:                `severity "awful"`,
	} {
		if _, err := Read([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestTheWorstFindingsAreKept(t *testing.T) {
	var list []string
	for i := range maxFindings + 5 {
		list = append(list, fmt.Sprintf(`{"id":"CVE-%d","severity":"low"}`, i))
	}
	r, err := Read([]byte(`{"findings":[` + strings.Join(list, ",") + `,{"id":"worst","severity":"critical"}]}`))
	if err != nil || len(r.Findings) != maxFindings || r.Findings[0].ID != "worst" || r.More != 6 {
		t.Errorf("got %d findings and %d more, %v", len(r.Findings), r.More, err)
	}
}

// Package report parses the vulnerability reports of image scanners. It supports the formats of Trivy and
// Clair, and a simple format of shoal's own.
package report

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxFindings limits how many findings of a vulnerability report are stored.
const maxFindings = 300

// maxText limits the length of each text field of a finding.
const maxText = 200

// severities returns all vulnerability severities, from the least to the most severe.
func severities() []api.Severity {
	return []api.Severity{
		api.SeverityNone, api.SeverityUnknown, api.SeverityNegligible, api.SeverityLow,
		api.SeverityMedium, api.SeverityHigh, api.SeverityCritical,
	}
}

// ParseSeverity parses a vulnerability severity, ignoring case.
func ParseSeverity(text string) (api.Severity, error) {
	s := api.Severity(strings.ToLower(text))
	if !slices.Contains(severities(), s) {
		return "", fmt.Errorf("severity %q: must be none, unknown, negligible, low, medium, high or critical", text)
	}
	return s, nil
}

// Worse reports whether severity a is higher than severity b.
func Worse(a, b api.Severity) bool {
	return slices.Index(severities(), a) > slices.Index(severities(), b)
}

// Read parses a vulnerability report. It detects the report's format from its JSON fields.
func Read(text []byte) (*api.ScanReport, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, fmt.Errorf("the report is not a JSON object: %w", err)
	}
	has := func(name string) bool { _, ok := fields[name]; return ok }
	var r *api.ScanReport
	var err error
	switch {
	case has("SchemaVersion") && (has("Results") || has("ArtifactName")):
		r, err = trivy(text)
	case has("manifest_hash"):
		r, err = clair(text)
	case has("findings") || has("Findings"):
		r = &api.ScanReport{}
		err = json.Unmarshal(text, r)
	default:
		err = errors.New(`the report must come from Trivy ("trivy image --format json") or Clair ("clairctl report --out json"), or have a "findings" field`)
	}
	if err != nil {
		return nil, fmt.Errorf("unknown report: %w", err)
	}
	return tidy(r)
}

// tidy sorts a report's findings by severity, removes duplicates, and drops the findings beyond the storage limit.
func tidy(r *api.ScanReport) (*api.ScanReport, error) {
	for i := range r.Findings {
		f := &r.Findings[i]
		if f.ID == "" {
			return nil, fmt.Errorf("finding %d has no id", i+1)
		}
		severity, err := ParseSeverity(string(cmp.Or(f.Severity, api.SeverityUnknown)))
		if err != nil {
			return nil, fmt.Errorf("finding %s: %w", f.ID, err)
		}
		f.Severity = severity
		for _, text := range []*string{&f.ID, &f.Package, &f.Version, &f.Fixed} {
			if len(*text) > maxText {
				*text = strings.ToValidUTF8((*text)[:maxText], "")
			}
		}
	}
	slices.SortFunc(r.Findings, func(a, b api.Finding) int {
		return cmp.Or(slices.Index(severities(), b.Severity)-slices.Index(severities(), a.Severity),
			cmp.Compare(a.ID, b.ID), cmp.Compare(a.Package, b.Package), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Fixed, b.Fixed))
	})
	r.Findings = slices.Compact(r.Findings)
	r.More = max(r.More, 0)
	if n := len(r.Findings); n > maxFindings {
		r.Findings, r.More = slices.Clip(r.Findings[:maxFindings]), r.More+n-maxFindings
	}
	return r, nil
}

// trivy reads the output of "trivy image --format json".
func trivy(text []byte) (*api.ScanReport, error) {
	var in struct {
		Results []struct {
			Vulnerabilities []struct {
				VulnerabilityID, PkgName, InstalledVersion, FixedVersion, Severity string
			}
		}
	}
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, err
	}
	out := &api.ScanReport{Scanner: "Trivy"}
	for _, r := range in.Results {
		for _, v := range r.Vulnerabilities {
			out.Findings = append(out.Findings, api.Finding{
				ID: v.VulnerabilityID, Severity: api.Severity(v.Severity), Package: v.PkgName, Version: v.InstalledVersion, Fixed: v.FixedVersion,
			})
		}
	}
	return out, nil
}

// clair reads a vulnerability report of Clair 4.
func clair(text []byte) (*api.ScanReport, error) {
	type pkg struct{ Name, Version string }
	var in struct {
		Packages        map[string]pkg `json:"packages"`
		Vulnerabilities map[string]struct {
			Name     string `json:"name"`
			Severity string `json:"normalized_severity"`
			Fixed    string `json:"fixed_in_version"`
		} `json:"vulnerabilities"`
		Found map[string][]string `json:"package_vulnerabilities"`
	}
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, err
	}
	out := &api.ScanReport{Scanner: "Clair"}
	for id, found := range in.Found {
		p := in.Packages[id]
		for _, at := range found {
			v, ok := in.Vulnerabilities[at]
			if !ok {
				return nil, fmt.Errorf("the Clair report lists vulnerability %s for package %s, but does not describe that vulnerability", at, p.Name)
			}
			out.Findings = append(out.Findings, api.Finding{
				ID: v.Name, Severity: api.Severity(v.Severity), Package: p.Name, Version: p.Version, Fixed: v.Fixed,
			})
		}
	}
	return out, nil
}

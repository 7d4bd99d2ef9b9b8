package api

import "time"

// Policy is an admission rule that restricts which services and images may run. Several policies can apply at
// the same time.
type Policy struct {
	Meta
	Name string
	Spec PolicySpec `json:",omitzero"`
}

// Kind implements Object.
func (*Policy) Kind() Kind { return KindPolicy }

// PolicyMode determines what happens to a service that violates a policy.
type PolicyMode string

// A service that violates a policy either gets a warning or is rejected.
const (
	PolicyWarn    PolicyMode = "warn"
	PolicyEnforce PolicyMode = "enforce"
)

// PolicySpec defines which services a policy applies to and what the policy requires of them.
type PolicySpec struct {
	Mode PolicyMode

	// Stacks limits the policy to services in these stacks, and Images limits it to images with these names.
	// An empty list matches everything. See policy.Match for the pattern syntax.
	Stacks []string `json:",omitempty"`
	Images []string `json:",omitempty"`

	// Registries lists patterns for the allowed image names. An empty list allows any image name.
	Registries []string `json:",omitempty"`
	// Signers lists the trusted signers. At least one of them must have signed the image.
	Signers Signers `json:",omitzero"`
	// MaxSeverity is the highest vulnerability severity that an image may have. It is empty if no scan report
	// is required.
	MaxSeverity Severity `json:",omitempty"`
	// Ignore lists the IDs of vulnerabilities that the policy ignores.
	Ignore []string `json:",omitempty"`
	// Scanner is the URL from which scan reports are requested. It is empty if reports are uploaded to the
	// cluster instead.
	Scanner string `json:",omitempty"`
	// ScanBuilds sends the images that the cluster builds to the scanner, which cannot pull them.
	ScanBuilds bool `json:",omitempty"`
	// Require lists conditions that the service's spec must satisfy.
	Require []Requirement `json:",omitempty"`
}

// Signers identifies trusted image signers: holders of keys, and people or builds that have Sigstore certificates.
type Signers struct {
	Keys []string `json:",omitempty"` // Keys holds public keys in PEM format.
	// A signing certificate is accepted if its identity equals Identity or fully matches IdentityRegexp, and
	// the identity was verified by the OpenID Connect issuer in Issuer.
	Identity       string `json:",omitempty"`
	IdentityRegexp string `json:",omitempty"`
	Issuer         string `json:",omitempty"`
	// TrustedRoot is the trusted_root.json of the Sigstore instance.
	TrustedRoot string `json:",omitempty"`
}

// Any reports whether any signer is configured, which means that images must be signed.
func (s Signers) Any() bool { return len(s.Keys) > 0 || s.Keyless() }

// Keyless reports whether keyless signatures with Sigstore certificates are accepted.
func (s Signers) Keyless() bool {
	return s.Identity != "" || s.IdentityRegexp != "" || s.Issuer != "" || s.TrustedRoot != ""
}

// Requirement is a condition on a service's spec.
type Requirement struct {
	Expr    string
	Message string `json:",omitempty"` // Message is shown to the user if the condition is not met.
}

// Severity is the severity of a vulnerability found in an image.
type Severity string

// These are the severities, with the names that vulnerability scanners use. SeverityNone ranks below any
// vulnerability.
const (
	SeverityNone       Severity = "none"
	SeverityUnknown    Severity = "unknown"
	SeverityNegligible Severity = "negligible"
	SeverityLow        Severity = "low"
	SeverityMedium     Severity = "medium"
	SeverityHigh       Severity = "high"
	SeverityCritical   Severity = "critical"
)

// Verdict stores the results of the signature check and vulnerability scan from when an image was first used.
type Verdict struct {
	Meta
	Digest string
	// Signed lists the signer sets, identified by policy.SignersID, in which at least one signer has signed
	// the image.
	Signed []string    `json:",omitempty"`
	Report *ScanReport `json:",omitempty"` // Report is nil if the image has no scan report.
}

// Kind implements Object.
func (*Verdict) Kind() Kind { return KindVerdict }

// ScanReport lists the vulnerabilities that a scanner found in an image.
type ScanReport struct {
	Scanner  string    `json:",omitempty"`
	At       time.Time `json:",omitzero"`  // At is when the cluster received the report.
	Findings []Finding `json:",omitempty"` // Findings is sorted with the most severe vulnerability first.
	// More is the number of vulnerabilities omitted from Findings. None of them is more severe than the last
	// listed vulnerability.
	More int `json:",omitempty"`
}

// Finding is a vulnerability in an image.
type Finding struct {
	ID       string // ID identifies the vulnerability, such as CVE-2024-3094.
	Severity Severity
	Package  string `json:",omitempty"`
	Version  string `json:",omitempty"`
	// Fixed is the package version that fixes the vulnerability. It is empty if no fix exists yet.
	Fixed string `json:",omitempty"`
}

// PolicyProblem describes how a service violates a policy.
type PolicyProblem struct {
	Service string `json:",omitempty"`
	Image   string `json:",omitempty"`
	Policy  string
	Rule    string // Rule is the flag of "shoal policy set" that created the violated rule.
	Problem string // Problem describes the violation and how to fix it.
	Refused bool   `json:",omitempty"` // Refused is true if the policy is enforced, so that the service is rejected.
}

// PolicySummary is a policy as returned to API clients.
type PolicySummary struct {
	Name                 string
	Spec                 PolicySpec
	CreatedAt, UpdatedAt time.Time
}

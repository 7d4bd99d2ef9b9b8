// Package policy decides whether admission policies allow a service to run. It does no I/O. Package facts
// gathers the information about images, package cosign verifies signatures, and package report parses scanner
// reports.
package policy

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/policy/report"
)

// RuleRequire is the name of the policy rule that checks the service spec. All other rules check the image.
const RuleRequire = "require"

// Subject is the input to a policy check: one image of a service that is being created or updated. Policy
// conditions apply only to the spec and the container's own image, so NewSpec is unset for the service's
// other images.
type Subject struct {
	Stack api.Stack
	// Clients is set for a canary to the stack of the original service, whose clients the canary will serve.
	// It is empty if that is the canary's own stack.
	Clients api.Stack
	Image   string // the image reference as written in Spec
	Spec    *swarm.ServiceSpec
	// NewImage and NewSpec say whether the image or the spec has changed. Rules about unchanged parts are not
	// evaluated again.
	NewImage, NewSpec bool
}

// Facts holds the information that the registry and the vulnerability scanners provide about an image.
type Facts struct {
	// NoDigest is the reason why the image's digest is unknown, or nil if it is known.
	NoDigest error
	// Signed has one entry for the Signers of each policy, keyed by SignersID. The value is nil if one of
	// those signers has signed the image. Otherwise it says why the image is not signed or could not be
	// verified.
	Signed map[string]error
	// Reports holds the report of each vulnerability scanner, keyed by the scanner's URL. The key "" is for
	// reports that were uploaded to the cluster.
	Reports map[string]Report
}

// Report is a scanner's report, or the reason why there is none.
type Report struct {
	*api.ScanReport
	Err error
}

// SignersID returns a hash that identifies a set of signers in stored verification results.
func SignersID(s api.Signers) string {
	text, err := json.Marshal(s)
	if err != nil {
		panic(err) // This cannot happen, because Signers contains only strings.
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:12])
}

// Covers reports whether a policy applies to a service. An image that is given only by ID could be any image,
// so it matches every image pattern.
func Covers(p *api.PolicySpec, s Subject) bool {
	stacks := s.Stack.Names()
	if s.Clients.Name != "" {
		stacks = append(stacks, s.Clients.Names()...)
	}
	named := func(stack string) bool { return slices.Contains(p.Stacks, stack) }
	return (len(p.Stacks) == 0 || slices.ContainsFunc(stacks, named)) &&
		(len(p.Images) == 0 || ImageName(s.Image) == "" || s.imageMatches(p.Images))
}

// imageMatches reports whether the subject's image matches one of the patterns. An image that was built for a
// preview environment also matches under the name that it would have in the stack that is being previewed.
func (s Subject) imageMatches(patterns []string) bool {
	name := ImageName(s.Image)
	if matchAny(patterns, name) {
		return true
	}
	return s.Stack.IsPreview() && api.BuiltFor(name, s.Stack.Name) && matchAny(patterns, api.BuildDirectory(s.Stack.PreviewOf)+"/"+path.Base(name))
}

// NeedsFacts reports whether a policy needs information from a registry or a scanner, such as signatures or
// vulnerability reports.
func NeedsFacts(p *api.PolicySpec) bool { return p.Signers.Any() || p.MaxSeverity != "" }

// CheckSpec returns the policy violations of a service that can be detected without asking a registry or a scanner.
func CheckSpec(p *api.Policy, s Subject) (out []api.PolicyProblem) {
	if s.NewImage && len(p.Spec.Registries) > 0 && !s.imageMatches(p.Spec.Registries) {
		out = append(out, problem(p, s, "registry", "only images from %s may run here: push the image to an allowed registry", strings.Join(p.Spec.Registries, ", ")))
	}
	if !s.NewSpec {
		return out
	}
	for _, r := range p.Spec.Require {
		ok, err := meets(r.Expr, s)
		text := cmp.Or(r.Message, "the service must meet this condition: "+r.Expr)
		if ok {
			if hook := failingHook(&p.Spec, r.Expr, s); hook != "" {
				out = append(out, problem(p, s, RuleRequire, "%s: %s", hook, text))
			}
			continue
		}
		if err != nil && r.Message == "" {
			text += " (" + err.Error() + ")"
		}
		out = append(out, problem(p, s, RuleRequire, "%s", text))
	}
	return out
}

// CheckImage returns the policy violations of a new image, based on its signatures and scanner reports.
func CheckImage(p *api.Policy, s Subject, f Facts) (out []api.PolicyProblem) {
	if !s.NewImage || !NeedsFacts(&p.Spec) {
		return nil
	}
	if f.NoDigest != nil {
		return []api.PolicyProblem{problem(p, s, ruleOf(&p.Spec), "the image cannot be checked: %v", f.NoDigest)}
	}
	if p.Spec.Signers.Any() {
		if err := f.Signed[SignersID(p.Spec.Signers)]; err != nil {
			out = append(out, problem(p, s, ruleOf(&p.Spec), "%v", err))
		}
	}
	if p.Spec.MaxSeverity == "" {
		return out
	}
	r := f.Reports[p.Spec.Scanner]
	if r.ScanReport == nil {
		return append(out, problem(p, s, "max-severity", "no vulnerability report is available for the image: %v", r.Err))
	}
	if text := describeExcessSeverity(&p.Spec, r.ScanReport); text != "" {
		out = append(out, problem(p, s, "max-severity", "%s", text))
	}
	return out
}

// Acceptable reports whether a report satisfies a policy.
func Acceptable(p *api.PolicySpec, r *api.ScanReport) bool {
	return r != nil && describeExcessSeverity(p, r) == ""
}

// describeExcessSeverity describes the vulnerabilities in a report that are more severe than a policy allows. It returns ""
// if there are none.
func describeExcessSeverity(p *api.PolicySpec, r *api.ScanReport) string {
	var worst *api.Finding
	n := 0
	for i, f := range r.Findings {
		if !report.Worse(f.Severity, p.MaxSeverity) || slices.Contains(p.Ignore, f.ID) {
			continue
		}
		if n++; worst == nil {
			worst = &r.Findings[i]
		}
	}
	if n == 0 {
		if last := len(r.Findings) - 1; r.More > 0 && (last < 0 || report.Worse(r.Findings[last].Severity, p.MaxSeverity)) {
			return fmt.Sprintf("the image's report has %d more findings than were stored, and they may be worse than %s: "+
				"update the image's packages", r.More, p.MaxSeverity)
		}
		return ""
	}
	text := fmt.Sprintf("%s is %s", worst.ID, worst.Severity)
	if worst.Package != "" {
		text += " and is in package " + strings.TrimSpace(worst.Package+" "+worst.Version)
	}
	if worst.Fixed != "" {
		text += ", fixed in " + worst.Fixed
	}
	if n > 1 {
		text += fmt.Sprintf("; %d findings are worse than %s", n, p.MaxSeverity)
	}
	return text + ": update the image, or use --ignore for vulnerabilities that do not affect it"
}

// ruleOf returns the name of the first policy flag that requires inspecting the image.
func ruleOf(p *api.PolicySpec) string {
	switch {
	case len(p.Signers.Keys) > 0:
		return "signed-by"
	case p.Signers.Any():
		return "certificate-identity"
	}
	return "max-severity"
}

func problem(p *api.Policy, s Subject, rule, format string, args ...any) api.PolicyProblem {
	return api.PolicyProblem{
		Image: s.Image, Policy: p.Name, Rule: rule, Problem: fmt.Sprintf(format, args...), Refused: p.Spec.Mode == api.PolicyEnforce,
	}
}

// Text formats a policy violation as a message for users.
func Text(p api.PolicyProblem) string {
	what := "image " + p.Image
	if p.Rule == RuleRequire {
		what = "the service"
	}
	verb := "would refuse"
	if p.Refused {
		verb = "refuses"
	}
	return fmt.Sprintf(`policy %s %s %s (--%s): %s; see "shoal policy inspect %s"`, p.Policy, verb, what, p.Rule, p.Problem, p.Policy)
}

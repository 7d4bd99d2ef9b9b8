// Package policy decides from facts whether a service may run. It does no I/O; facts are
// gathered in facts/, signatures verified in cosign/, reports read in report/.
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

	"shoal/internal/api"
	"shoal/internal/policy/report"
)

// RuleRequire is the rule of problems with the spec. All others are about the image.
const RuleRequire = "require"

// Subject is what policies look at: an image of a service that is to be created or changed. Conditions
// are about the container's own image and the spec, so other images have NewSpec unset.
type Subject struct {
	Stack api.Stack
	// Clients is the stack whose clients the service gets, as the new version of another one; none if
	// that is its own.
	Clients api.Stack
	Image   string // as in Spec
	Spec    *swarm.ServiceSpec
	// NewImage and NewSpec say what changed. Rules about the rest are not asked again.
	NewImage, NewSpec bool
}

// Facts are what registry and scanner say about an image.
type Facts struct {
	// NoDigest says why the image's digest is unknown; nil if it is known.
	NoDigest error
	// Signed has an entry for the Signers of each policy, by SignersID: nil if one of them has
	// signed the image, otherwise the reason why that is not so or not known.
	Signed map[string]error
	// Reports has what each scanner found, by its URL; "" for reports that were sent.
	Reports map[string]Report
}

// Report is a scanner's report, or the reason why there is none.
type Report struct {
	*api.ScanReport
	Err error
}

// SignersID identifies signers in facts that are kept.
func SignersID(s api.Signers) string {
	text, err := json.Marshal(s)
	if err != nil {
		panic(err) // it has only strings
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:12])
}

// Covers reports whether a policy concerns a service. An image without a name may be any.
func Covers(p *api.PolicySpec, s Subject) bool {
	stacks := s.Stack.Names()
	if s.Clients.Name != "" {
		stacks = append(stacks, s.Clients.Names()...)
	}
	named := func(stack string) bool { return slices.Contains(p.Stacks, stack) }
	return (len(p.Stacks) == 0 || slices.ContainsFunc(stacks, named)) &&
		(len(p.Images) == 0 || ImageName(s.Image) == "" || s.imageMatches(p.Images))
}

// imageMatches reports whether the subject's image fits one of the patterns. An image that was built for a preview also
// counts under the name that it would have in the real stack.
func (s Subject) imageMatches(patterns []string) bool {
	name := ImageName(s.Image)
	if matchAny(patterns, name) {
		return true
	}
	return s.Stack.IsPreview() && api.BuiltFor(name, s.Stack.Name) && matchAny(patterns, api.BuildDirectory(s.Stack.PreviewOf)+"/"+path.Base(name))
}

// NeedsFacts reports whether a policy's rules are about more than the image's name.
func NeedsFacts(p *api.PolicySpec) bool { return p.Signers.Any() || p.MaxSeverity != "" }

// CheckSpec returns which rules a service breaks that need no facts.
func CheckSpec(p *api.Policy, s Subject) (out []api.PolicyProblem) {
	if s.NewImage && len(p.Spec.Registries) > 0 && !s.imageMatches(p.Spec.Registries) {
		out = append(out, problem(p, s, "registry", "only images from %s may run here: push it there", strings.Join(p.Spec.Registries, ", ")))
	}
	if !s.NewSpec {
		return out
	}
	for _, r := range p.Spec.Require {
		ok, err := meets(r.Expr, s)
		if ok {
			continue
		}
		text := cmp.Or(r.Message, "this must be true: "+r.Expr)
		if err != nil && r.Message == "" {
			text += " (" + err.Error() + ")"
		}
		out = append(out, problem(p, s, RuleRequire, "%s", text))
	}
	return out
}

// CheckImage returns which rules a new image breaks, from facts.
func CheckImage(p *api.Policy, s Subject, f Facts) (out []api.PolicyProblem) {
	if !s.NewImage || !NeedsFacts(&p.Spec) {
		return nil
	}
	if f.NoDigest != nil {
		return []api.PolicyProblem{problem(p, s, ruleOf(&p.Spec), "it cannot be checked: %v", f.NoDigest)}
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
		return append(out, problem(p, s, "max-severity", "what a scanner finds in it is unknown: %v", r.Err))
	}
	if text := tooBad(&p.Spec, r.ScanReport); text != "" {
		out = append(out, problem(p, s, "max-severity", "%s", text))
	}
	return out
}

// Acceptable reports whether a report satisfies a policy.
func Acceptable(p *api.PolicySpec, r *api.ScanReport) bool { return r != nil && tooBad(p, r) == "" }

// tooBad describes the findings that are worse than a policy allows; "" if there are none.
func tooBad(p *api.PolicySpec, r *api.ScanReport) string {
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
			return fmt.Sprintf("it has %d more findings than are kept, which may be worse than %s: update its packages", r.More, p.MaxSeverity)
		}
		return ""
	}
	text := fmt.Sprintf("%s is %s", worst.ID, worst.Severity)
	if worst.Package != "" {
		text += " and in " + strings.TrimSpace(worst.Package+" "+worst.Version)
	}
	if worst.Fixed != "" {
		text += ", mended in " + worst.Fixed
	}
	if n > 1 {
		text += fmt.Sprintf("; %d findings are worse than %s", n, p.MaxSeverity)
	}
	return text + ": update the image, or ignore what does not concern it (--ignore)"
}

// ruleOf returns the first flag that made a policy look into an image.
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

// Text returns a problem as a sentence for users.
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

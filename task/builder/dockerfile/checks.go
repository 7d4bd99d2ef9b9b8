package dockerfile

import (
	"regexp"
	"strings"
)

// With "# check=error=true", each warning of BuildKit's build checks fails the build. Rewriting must not add any.

// rewrittenRules are the build checks that a rewritten Dockerfile can fail although its original passes: it has
// literal platforms, and FROM and ADD in capitals.
const rewrittenRules = "ConsistentInstructionCasing,FromPlatformFlagConstDisallowed"

// checkComment matches a comment that configures the build checks for the next instruction.
var checkComment = regexp.MustCompile(`^check\s*=\s*[\w=,;]+$`)

// skipRewrittenRules adds rewrittenRules to the value of the directive "check".
func skipRewrittenRules(directive string) string {
	options := strings.Split(directive, ";")
	for i, option := range options {
		name, rules, _ := strings.Cut(option, "=")
		if strings.TrimSpace(name) != "skip" {
			continue
		}
		if strings.TrimSpace(rules) != "all" {
			options[i] += "," + rewrittenRules
		}
		return strings.Join(options, ";")
	}
	return directive + ";skip=" + rewrittenRules
}

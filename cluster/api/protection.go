package api

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
)

// CheckForProtectedStack returns an error unless a protected stack accepts the request: a deployment of files must name the
// stack, and come from a clean commit. The check relies on what the client reports, so it only prevents mistakes.
func (r *DeploymentRequest) CheckForProtectedStack(stack string) error {
	if r.RollbackTo != 0 || r.OnlyVariables {
		return nil
	}
	var unmet []string
	if !r.NamesStack {
		unmet = append(unmet, fmt.Sprintf(`the command must name the stack, as in "shoal up -p %s" or "shoal compose -p %[1]s COMMAND"`, stack))
	}
	switch {
	case r.Source != "" && r.Source != SourceOneOff: // A commit that the leader has fetched, or an artifact with a digest.
	case r.Checkout.Commit == "":
		unmet = append(unmet, "the files must come from a git commit: commit them, and deploy from the checkout")
	case r.Checkout.State == CheckoutModified:
		unmet = append(unmet, `the checkout must have no uncommitted changes or untracked files: see "git status"`)
	case r.Checkout.State != CheckoutClean:
		unmet = append(unmet, `the checkout must be clean, which shoal cannot check here: install git, and make sure that "git status" works`)
	}
	return RefuseForProtectedStack(stack, unmet...)
}

// RefuseForProtectedStack returns the error for a deployment that does not meet these conditions, or nil if there are none.
func RefuseForProtectedStack(stack string, unmet ...string) error {
	if len(unmet) == 0 {
		return nil
	}
	text := fmt.Sprintf("stack %s is protected, so %s", stack, strings.Join(unmet, ", and "))
	return WithReason(errdefs.ErrFailedPrecondition.WithMessage(text), Reason{Code: ReasonStackProtected, Name: stack})
}

package admission

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/policy"
)

// AdmitBuild returns an error if a policy would reject the image of a build regardless of its content. A
// build runs code on a node, so it must not start if its resulting image would not be allowed to run.
func AdmitBuild(v *store.View, stack, image string) error {
	s := policy.Subject{Stack: v.Stack(stack), Image: image, NewImage: true}
	var problems []api.PolicyProblem
	for _, p := range policiesNamed(v, "") {
		if !policy.Covers(&p.Spec, s) {
			continue
		}
		problems = append(problems, policy.CheckSpec(p, s)...)
		if scansBuild(p, image) {
			continue
		}
		why := fmt.Errorf("images of %s are built on the nodes, and are in no registry", api.BuildRegistry)
		if !p.Spec.Signers.Any() {
			why = fmt.Errorf("%w; with --scan-builds, the policy sends them to its scanner", why)
		}
		problems = append(problems, policy.CheckImage(p, s, policy.Facts{NoDigest: why})...)
	}
	if text := refusal(problems); text != "" {
		return errdefs.ErrPermissionDenied.WithMessage(text)
	}
	return nil
}

// Package admission checks the images and specs of services against the cluster's policies, and stores the
// signature and scan results of images.
package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Decision is the result of checking a request against the policies. It is computed before the store
// transaction, because registries and scanners can be slow.
type Decision struct {
	checked bool
	by      policiesState
	stack   api.Stack // the service's stack as it was when the applicable policies were selected
	// problems are the violations of policies that only warn. They replace the previously recorded problems
	// for the service's new images, its spec, or both.
	problems []api.PolicyProblem
	kept     []string // the unchanged images, which were not checked again
	newSpec  bool
	learned  map[string]*api.Verdict // new signature and scan results for the images, keyed by digest
	// all images of the service, pinned to the digests that were checked; nil if the images need no change
	images []string
}

// policiesState is a fingerprint of the cluster's policies. It changes whenever a policy is set or removed.
type policiesState struct {
	count int
	last  uint64 // the highest version of any policy
}

func stateOfPolicies(v *store.View) (s policiesState) {
	s.count = v.Policies.Len()
	for p := range v.Policies.All() {
		s.last = max(s.last, p.Version)
	}
	return s
}

// Admit returns an error if a policy rejects the changes in a service spec. It checks only new images and a
// changed spec, so that restarts, scaling and rollbacks keep working even if the registry or scanner is
// unavailable or the policies have changed. If an image was looked up, Admit pins it to its digest in the
// spec, so that nodes cannot pull a different image. old is nil for a new service. sent contains the image
// name as the client sent it.
func Admit(
	ctx context.Context,
	c *control.Control,
	v *store.View,
	old *api.Service,
	spec *swarm.ServiceSpec,
	sent *swarm.ContainerSpec,
	auth string,
) (Decision, error) {
	a := Decision{checked: true, by: stateOfPolicies(v)}
	if a.by.count == 0 || spec.TaskTemplate.ContainerSpec == nil || sent == nil {
		a.newSpec = true // No policy applies, so the spec is accepted.
		return a, nil
	}
	_, rebuilt := specs.CutRebuilt(sent.Image)
	policies, subjects := policiesNamed(v, ""), policySubjects(v, spec)
	if old != nil {
		markNew(v, policies, &old.Spec, spec, subjects, rebuilt)
	}
	a.stack, a.newSpec = subjects[0].Stack, subjects[0].NewSpec
	for _, s := range subjects {
		if !s.NewImage {
			a.kept = append(a.kept, s.Image)
		}
	}
	e := policyCheck{c: c, view: v, logins: LoginsFor(v, old, spec, auth)}
	problems := e.examine(c.LimitImages(ctx, spec, c.GuardsImages(v, old, spec)), policies, subjects)
	if text := refusal(problems); text != "" {
		return a, errdefs.ErrPermissionDenied.WithMessage(text)
	}
	a.problems, a.learned = problems, e.learned
	for i := range subjects {
		if digest := e.digests[subjects[i].Image]; digest != "" && !strings.Contains(subjects[i].Image, "@") {
			subjects[i].Image += "@" + digest
		}
	}
	setImages(spec, subjects)
	a.images = api.ImagesOf(spec)
	return a, nil
}

// Unchecked returns the admission decision for any spec in a cluster that has no policies. known is false if
// the cluster has policies.
func Unchecked(v *store.View) (a Decision, known bool) {
	return Decision{checked: true, by: stateOfPolicies(v), newSpec: true}, v.Policies.Len() == 0
}

// Pin sets a spec's images to the exact images that were checked.
func (a Decision) Pin(spec *swarm.ServiceSpec) {
	if c := spec.TaskTemplate.ContainerSpec; len(a.images) > 0 {
		c.Image = a.images[0]
		api.SetExtraImages(spec, a.images[1:])
	}
}

// Warnings returns the messages of the policies that only warn.
func (a Decision) Warnings(v *store.View) []string { return Warnings(v, a.problems) }

// Record stores the admission result with the service. It fails if the policies have changed since the check.
func (a Decision) Record(tx *store.Tx, s *api.Service) error {
	if !a.checked {
		s.Problems = nil // The recorded problems belong to the previous spec.
		return nil
	}
	if stateOfPolicies(&tx.View) != a.by || tx.Stack(a.stack.Name) != a.stack {
		return errdefs.ErrConflict.WithMessage("the cluster's policies changed while the service was being checked: try again")
	}
	s.Problems = slices.DeleteFunc(slices.Clone(s.Problems), func(p api.PolicyProblem) bool {
		if p.Rule == policy.RuleRequire {
			return a.newSpec
		}
		return !slices.Contains(a.kept, p.Image) && api.KeepDigest(p.Image, a.kept) == p.Image
	})
	s.Problems = append(s.Problems, a.problems...)
	for _, learned := range a.learned {
		if err := putVerdict(tx, learned); err != nil {
			return err
		}
	}
	return nil
}

// LoginsFor returns a function that lists the registry credentials for an image, in the order in which nodes
// try them. Requests are checked before the caller is authorized, so each credential must be used only for
// the registry that it was given for.
func LoginsFor(v *store.View, old *api.Service, spec *swarm.ServiceSpec, auth string) func(image string) []string {
	given := Credentials(v, old, spec, auth)
	return func(image string) []string {
		return v.RegistryAuths(image, given[api.ImageHost(image)].Reveal())
	}
}

// refusal returns the error message for a request that a policy rejects, or "" if no policy rejects it.
func refusal(problems []api.PolicyProblem) string {
	var lines []string
	for _, p := range problems {
		if p.Refused {
			lines = append(lines, policy.Text(p))
		}
	}
	return strings.Join(lines, "\n")
}

// Warnings returns the messages for a service's violations of warn-only policies. It omits policies that no
// longer exist.
func Warnings(v *store.View, problems []api.PolicyProblem) (out []string) {
	for _, p := range problems {
		if _, ok := v.Policies.One(store.ByName, p.Policy); ok {
			out = append(out, policy.Text(p))
		}
	}
	return out
}

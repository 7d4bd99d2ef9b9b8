// Package admission applies policies to the images and specs of services, and keeps what is known of images.
package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/policy"
	"shoal/service/specs"
)

// Decision is what policies say of a request. It is found out before the transaction,
// because registries and scanners take their time.
type Decision struct {
	checked bool
	by      policiesState
	stack   api.Stack // as it was when the policies were chosen
	// problems are those of policies that only warn. They replace what was known of the
	// service's new images, its spec or both.
	problems []api.PolicyProblem
	kept     []string // images that were not checked again
	newSpec  bool
	learned  map[string]*api.Verdict // what the cluster did not know yet of the images, by digest
	images   []string                // all of them, with the digests that were checked; nil if they stay as they are
}

// policiesState changes with each policy that is set or removed.
type policiesState struct {
	count int
	last  uint64 // version
}

func stateOfPolicies(v *store.View) (s policiesState) {
	s.count = v.Policies.Len()
	for p := range v.Policies.All() {
		s.last = max(s.last, p.Version)
	}
	return s
}

// Admit returns an error if a policy refuses what is new in a spec. Only new images and a
// changed spec are checked, so that restarts, scaling and rollbacks work whatever has become
// of registry, scanner and policies. If an image was looked up, the spec gets its digest, or
// nodes could pull another one. old is nil for a new service; sent has the image as the
// client named it.
func Admit(ctx context.Context, c *control.Control, v *store.View, old *api.Service, spec *swarm.ServiceSpec, sent *swarm.ContainerSpec, auth string) (Decision, error) {
	a := Decision{checked: true, by: stateOfPolicies(v)}
	if a.by.count == 0 || spec.TaskTemplate.ContainerSpec == nil || sent == nil {
		a.newSpec = true // no policy refuses it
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
	e := examination{c: c, view: v, logins: LoginsFor(v, old, spec, auth)}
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

// Unchecked returns the decision on a spec in a cluster without policies. known is false if there are some.
func Unchecked(v *store.View) (a Decision, known bool) {
	return Decision{checked: true, by: stateOfPolicies(v), newSpec: true}, v.Policies.Len() == 0
}

// Pin gives a spec the images that were checked.
func (a Decision) Pin(spec *swarm.ServiceSpec) {
	if c := spec.TaskTemplate.ContainerSpec; len(a.images) > 0 {
		c.Image = a.images[0]
		api.SetMountedImages(c, a.images[1:])
	}
}

// Record stores the result with the service.
func (a Decision) Record(tx *store.Tx, s *api.Service) error {
	if !a.checked {
		s.Problems = nil // they were of another spec
		return nil
	}
	if stateOfPolicies(&tx.View) != a.by || tx.Stack(a.stack.Name) != a.stack {
		return errdefs.ErrConflict.WithMessage("the cluster's policies changed while the service was checked: try again")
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

// LoginsFor returns the credentials for each image in the order in which nodes try them. Requests are
// checked before it is known whether the caller may make them, so it matters that each is used only
// at the registry that it was given for.
func LoginsFor(v *store.View, old *api.Service, spec *swarm.ServiceSpec, auth string) func(image string) []string {
	given := Credentials(v, old, spec, auth)
	return func(image string) []string {
		return v.RegistryAuths(image, given[api.ImageHost(image)].Reveal())
	}
}

// refusal returns the text for a user whose request is refused; "" if it is not.
func refusal(problems []api.PolicyProblem) string {
	var lines []string
	for _, p := range problems {
		if p.Refused {
			lines = append(lines, policy.Text(p))
		}
	}
	return strings.Join(lines, "\n")
}

// Warnings returns what policies that only warn have against a service, as long as
// there are these policies.
func Warnings(v *store.View, problems []api.PolicyProblem) (out []string) {
	for _, p := range problems {
		if _, ok := v.Policies.One(store.ByName, p.Policy); ok {
			out = append(out, policy.Text(p))
		}
	}
	return out
}

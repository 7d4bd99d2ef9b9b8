package admission

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy"
	"github.com/shoal-cluster/shoal/service/policy/report"
)

// maxPolicies is the maximum number of policies in a cluster. It limits the work of checking each new image.
const maxPolicies = 100

// SetPolicy creates or replaces a policy. The policy applies only to later changes, not to services that are
// already running.
func SetPolicy(ctx context.Context, c *control.Control, name string, spec api.PolicySpec) error {
	if err := policy.Validate(name, &spec); err != nil {
		return control.Invalid("policy %s: %v", name, err)
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		p := &api.Policy{Meta: api.Meta{ID: api.NewID()}, Name: name}
		if old, ok := tx.Policies.One(store.ByName, name); ok {
			p = api.Clone(old)
		} else if tx.Policies.Len() >= maxPolicies {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("there are %d policies already: remove one, or add its rules to another", maxPolicies))
		}
		p.Spec = spec
		return tx.Put(p)
	})
}

// RemovePolicy removes a policy.
func RemovePolicy(ctx context.Context, c *control.Control, name string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		p, ok := tx.Policies.One(store.ByName, name)
		if !ok {
			return control.NotFound(api.KindPolicy, name)
		}
		return tx.Delete(api.KindPolicy, p.ID)
	})
}

// Policies returns all policies, sorted by name.
func Policies(c *control.Control) []api.PolicySummary {
	out := []api.PolicySummary{}
	for p := range c.View().Policies.All() {
		out = append(out, summary(p))
	}
	slices.SortFunc(out, func(a, b api.PolicySummary) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// Policy returns one policy.
func Policy(c *control.Control, name string) (api.PolicySummary, error) {
	p, ok := c.View().Policies.One(store.ByName, name)
	if !ok {
		return api.PolicySummary{}, control.NotFound(api.KindPolicy, name)
	}
	return summary(p), nil
}

func summary(p *api.Policy) api.PolicySummary {
	s := api.PolicySummary{Name: p.Name, Spec: p.Spec, CreatedAt: p.CreatedAt, UpdatedAt: p.UpdatedAt}
	if u, err := url.Parse(s.Spec.Scanner); err == nil {
		s.Spec.Scanner = u.Redacted()
	}
	return s
}

// TestsAtOnce is the maximum number of images that TestPolicies checks concurrently.
const TestsAtOnce = 4

// TestPolicies returns the policy violations of the existing services, without storing anything. If name is
// not "", it tests only the policy with that name.
func TestPolicies(ctx context.Context, c *control.Control, name string) ([]api.PolicyProblem, error) {
	v := c.View()
	if name != "" {
		if _, ok := v.Policies.One(store.ByName, name); !ok {
			return nil, control.NotFound(api.KindPolicy, name)
		}
	}
	policies, byImage := policiesNamed(v, name), map[string][]*api.Service{}
	for s := range v.Services.All() {
		if image := s.Spec.TaskTemplate.ContainerSpec; image != nil {
			byImage[image.Image] = append(byImage[image.Image], s)
		}
	}
	out := []api.PolicyProblem{}
	var mu sync.Mutex // guards out
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(TestsAtOnce)
	for _, services := range byImage {
		g.Go(func() error {
			e := policyCheck{c: c, view: v}
			for _, s := range services {
				e.logins = LoginsFor(v, s, &s.Spec, "")
				limited := c.LimitImages(ctx, &s.Spec, s.Requester.HasGuardedImages())
				problems := e.examine(limited, policies, policySubjects(v, &s.Spec))
				mu.Lock()
				for _, p := range problems {
					p.Service = s.Spec.Name
					out = append(out, p)
				}
				mu.Unlock()
			}
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(out, func(a, b api.PolicyProblem) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Policy, b.Policy))
	})
	return out, nil
}

// AddReport stores a vulnerability scan report for an image and returns the image's digest. The report may be
// in any format that package report supports. auth is the X-Registry-Auth header, or "" if there is none.
func AddReport(ctx context.Context, c *control.Control, image, auth string, text []byte) (string, error) {
	r, err := report.Read(text)
	if err != nil {
		return "", control.Invalid("%v", err)
	}
	r.At = c.Now().UTC()
	v := c.View()
	if policy.ImageName(image) == "" {
		return "", control.Invalid("image %q: must be the name of an image in a registry", image)
	}
	e := policyCheck{c: c, view: v, logins: func(image string) []string { return v.RegistryAuths(image, auth) }}
	digest, err := e.digestOf(c.LimitImage(ctx, image), image)
	if err != nil {
		return "", errdefs.ErrFailedPrecondition.WithMessage(
			fmt.Sprintf("the digest of %s is unknown: %v; or give the image as NAME@DIGEST", strings.ToValidUTF8(image, "?"), err),
		)
	}
	return digest, c.Update(ctx, func(tx *store.Tx) error {
		if err := putVerdict(tx, &api.Verdict{Digest: digest, Report: r}); err != nil {
			return err
		}
		return c.AuditReport(tx, image, digest, r)
	})
}

package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/outbound"
	"shoal/internal/policy"
	"shoal/internal/policy/cosign"
	"shoal/service/specs"
)

// Users wait for these.
const (
	registryTime = 10 * time.Second
	scannerTime  = time.Minute
)

// examination applies policies to services, and asks only what the cluster does not know.
type examination struct {
	c      *control.Control
	view   *store.View
	logins func(image string) []string

	digests map[string]string       // by image, where they were needed
	learned map[string]*api.Verdict // by digest: what is known now and was not before
}

// examine returns what policies have against a service. Network requests are the last
// resort: nothing is asked of a registry if an image may not run because of its name.
func (e *examination) examine(ctx context.Context, policies []*api.Policy, subjects []policy.Subject) (out []api.PolicyProblem) {
	open := make([][]*api.Policy, len(subjects))
	for i, s := range subjects {
		if i > 0 && slices.ContainsFunc(subjects[:i], func(o policy.Subject) bool { return o.NewImage && o.Image == s.Image }) {
			continue // mounted twice
		}
		for _, p := range policies {
			if !policy.Covers(&p.Spec, s) {
				continue
			}
			out = append(out, policy.CheckSpec(p, s)...)
			if s.NewImage && policy.NeedsFacts(&p.Spec) {
				open[i] = append(open[i], p)
			}
		}
	}
	if refusal(out) != "" {
		return out
	}
	for i, s := range subjects {
		if len(open[i]) == 0 {
			continue
		}
		f := e.gather(ctx, open[i], s.Image)
		for _, p := range open[i] {
			out = append(out, policy.CheckImage(p, s, f)...)
		}
	}
	return out
}

func (e *examination) gather(ctx context.Context, policies []*api.Policy, image string) policy.Facts {
	f := policy.Facts{Signed: map[string]error{}, Reports: map[string]policy.Report{}}
	digest, err := e.digestOf(ctx, image)
	if err != nil {
		f.NoDigest = err
		return f
	}
	known := &api.Verdict{Digest: digest}
	if learned := e.learned[digest]; learned != nil {
		known = learned
	} else if kept, ok := e.view.Verdicts.One(store.ByName, digest); ok {
		known = kept
	}
	next := api.Clone(known)
	e.signed(ctx, policies, image, next, f.Signed)
	e.reports(ctx, policies, image, next, f.Reports)
	if e.digests == nil {
		e.digests, e.learned = map[string]string{}, map[string]*api.Verdict{}
	}
	e.digests[image] = digest
	if !specs.Same(known, next) {
		e.learned[digest] = next
	}
	return f
}

func (e *examination) digestOf(ctx context.Context, image string) (string, error) {
	if _, digest, ok := strings.Cut(image, "@"); ok {
		return digest, nil
	}
	if policy.ImageName(image) == "" {
		return "", errors.New("it is the ID of an image on a node: give its name in a registry")
	}
	if e.c.Facts == nil {
		return "", errors.New("this manager cannot ask registries")
	}
	ctx, cancel := context.WithTimeout(ctx, registryTime)
	defer cancel()
	return e.c.Facts.Digest(ctx, image, e.logins(image))
}

// signed finds out who has signed the image. What was found once stays true; what was not
// may be there now.
func (e *examination) signed(ctx context.Context, policies []*api.Policy, image string, known *api.Verdict, out map[string]error) {
	var found []cosign.Signature
	var failed error
	asked := false
	for _, p := range policies {
		id := policy.SignersID(p.Spec.Signers)
		if !p.Spec.Signers.Any() || slices.Contains(known.Signed, id) {
			continue
		}
		if !asked {
			asked = true
			found, failed = e.signatures(ctx, image, known.Digest)
		}
		v, err := cosign.New(p.Spec.Signers)
		if err == nil {
			err = v.Verify(known.Digest, found)
		}
		switch {
		case err == nil:
			known.Signed = append(slices.Clip(known.Signed), id)
		case failed != nil:
			out[id] = fmt.Errorf("its signatures cannot be checked: %w", failed)
		default:
			out[id] = fmt.Errorf(`%w; sign it with "cosign sign", and try again`, err)
		}
	}
}

func (e *examination) signatures(ctx context.Context, image, digest string) ([]cosign.Signature, error) {
	if e.c.Facts == nil {
		return nil, errors.New("this manager cannot ask registries")
	}
	ctx, cancel := context.WithTimeout(ctx, registryTime)
	defer cancel()
	return e.c.Facts.Signatures(ctx, image, digest, e.logins(image))
}

// reports finds out what scanners say. A report that a policy accepts is not asked for again.
func (e *examination) reports(ctx context.Context, policies []*api.Policy, image string, known *api.Verdict, out map[string]policy.Report) {
	for _, p := range policies {
		at := p.Spec.Scanner
		if _, done := out[at]; done || p.Spec.MaxSeverity == "" {
			continue
		}
		if !slices.ContainsFunc(policies, func(o *api.Policy) bool {
			return o.Spec.Scanner == at && o.Spec.MaxSeverity != "" && !policy.Acceptable(&o.Spec, known.Report)
		}) {
			out[at] = policy.Report{ScanReport: known.Report}
			continue
		}
		err := errors.New(`send a report with "shoal policy report IMAGE FILE", or set --scanner`)
		if at != "" && e.c.Facts != nil {
			var r *api.ScanReport
			if r, err = e.scan(ctx, at, image, known.Digest); err == nil {
				r.At = e.c.Now().UTC()
				known.Report = r
			}
		}
		out[at] = policy.Report{ScanReport: known.Report, Err: err}
	}
}

func (e *examination) scan(ctx context.Context, at, image, digest string) (*api.ScanReport, error) {
	ctx, cancel := context.WithTimeout(ctx, scannerTime)
	defer cancel()
	// The scanner pulls the image, and may run on this node.
	if err := outbound.CheckImage(ctx, outbound.RegistryLimit(ctx, api.ImageHost(image)), image); err != nil {
		return nil, err
	}
	return e.c.Facts.Scan(ctx, at, image, digest)
}

package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// These timeouts are short because users wait for registry and scanner requests.
const (
	registryTime = 10 * time.Second
	scannerTime  = time.Minute
)

// policyCheck checks services against policies. It queries registries and scanners only for results that the
// cluster has not stored yet.
type policyCheck struct {
	c      *control.Control
	view   *store.View
	logins func(image string) []string

	digests map[string]string       // the digests that were resolved, keyed by image
	learned map[string]*api.Verdict // new signature and scan results, keyed by digest
}

// examine returns a service's policy violations. It avoids network requests where possible: it does not
// contact any registry if an image is already rejected because of its name.
func (e *policyCheck) examine(ctx context.Context, policies []*api.Policy, subjects []policy.Subject) (out []api.PolicyProblem) {
	open := make([][]*api.Policy, len(subjects))
	for i, s := range subjects {
		if i > 0 && slices.ContainsFunc(subjects[:i], func(o policy.Subject) bool { return o.NewImage && o.Image == s.Image }) {
			continue // The same image appears twice and has already been checked.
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
		for _, p := range open[i] {
			if scansBuild(p, s.Image) {
				out = append(out, e.examineBuild(ctx, p, s)...)
			}
		}
		open[i] = slices.DeleteFunc(open[i], func(p *api.Policy) bool { return scansBuild(p, s.Image) })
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

func (e *policyCheck) gather(ctx context.Context, policies []*api.Policy, image string) policy.Facts {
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

func (e *policyCheck) digestOf(ctx context.Context, image string) (string, error) {
	if _, digest, ok := strings.Cut(image, "@"); ok {
		return digest, nil
	}
	if policy.ImageName(image) == "" {
		return "", errors.New("the image is given by its local ID on a node: specify its name in a registry instead")
	}
	if e.c.Facts == nil {
		return "", errors.New("this manager cannot query registries")
	}
	ctx, cancel := context.WithTimeout(ctx, registryTime)
	defer cancel()
	return e.c.Facts.Digest(ctx, image, e.logins(image))
}

// signed verifies the image's signatures for each policy that requires signers. A successful verification is
// cached. A failed verification is repeated, because the image may have been signed since.
func (e *policyCheck) signed(ctx context.Context, policies []*api.Policy, image string, known *api.Verdict, out map[string]error) {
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

func (e *policyCheck) signatures(ctx context.Context, image, digest string) ([]cosign.Signature, error) {
	if e.c.Facts == nil {
		return nil, errors.New("this manager cannot query registries")
	}
	ctx, cancel := context.WithTimeout(ctx, registryTime)
	defer cancel()
	return e.c.Facts.Signatures(ctx, image, digest, e.logins(image))
}

// reports gets the vulnerability scan reports for an image. It does not scan again if the stored report
// satisfies the policies.
func (e *policyCheck) reports(ctx context.Context, policies []*api.Policy, image string, known *api.Verdict, out map[string]policy.Report) {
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

func (e *policyCheck) scan(ctx context.Context, at, image, digest string) (*api.ScanReport, error) {
	ctx, cancel := context.WithTimeout(ctx, scannerTime)
	defer cancel()
	// Check the registry's address first, because the scanner pulls the image and may be running on this node.
	if err := outbound.CheckImage(ctx, outbound.RegistryLimit(ctx, api.ImageHost(image)), image); err != nil {
		return nil, err
	}
	return e.c.Facts.Scan(ctx, at, image, digest)
}

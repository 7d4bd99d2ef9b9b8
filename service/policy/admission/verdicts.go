package admission

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// verdictAge is how long the signature and scan results of an image are kept if no service uses the image.
// Scan reports may be uploaded long before the image is deployed.
const verdictAge = 30 * 24 * time.Hour

// putVerdict merges new signature and scan results into the stored results for an image.
func putVerdict(tx *store.Tx, learned *api.Verdict) error {
	v := &api.Verdict{Meta: api.Meta{ID: api.NewID()}, Digest: learned.Digest}
	if known, ok := tx.Verdicts.One(store.ByName, learned.Digest); ok {
		v = api.Clone(known)
		v.Signed = slices.Clone(v.Signed) // Appending could write to the stored slice's spare capacity.
	}
	for _, id := range learned.Signed {
		if !slices.Contains(v.Signed, id) {
			v.Signed = append(v.Signed, id)
		}
	}
	if learned.Report != nil && (v.Report == nil || !learned.Report.At.Before(v.Report.At)) {
		v.Report = learned.Report
	}
	return tx.Put(v)
}

// CollectVerdicts removes the signature and scan results of images that no service uses or can roll back to.
// It runs on the leader until ctx is canceled.
func CollectVerdicts(ctx context.Context, c *control.Control) error {
	return c.Store.RunOnChange(ctx, func() time.Duration {
		old, wait := unusedVerdicts(c.View(), c.Now())
		if len(old) == 0 {
			return wait
		}
		err := c.Store.Update(ctx, func(tx *store.Tx) error {
			old, _ := unusedVerdicts(&tx.View, c.Now())
			for _, v := range old {
				if err := tx.Delete(api.KindVerdict, v.ID); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove the signature and scan results of unused images; retrying", zap.Error(err))
			return CollectRetry
		}
		return wait
	}, api.KindVerdict)
}

// unusedVerdicts returns the stored image results that should be removed, and the delay until the next check.
// A delay of 0 means that no check is needed until the next change.
func unusedVerdicts(v *store.View, now time.Time) (old []*api.Verdict, wait time.Duration) {
	if v.Verdicts.Len() == 0 {
		return nil, 0
	}
	used := map[string]bool{}
	note := func(spec *swarm.ServiceSpec) {
		for _, image := range api.ImagesOf(spec) {
			_, digest, _ := strings.Cut(image, "@")
			used[digest] = true
		}
	}
	for s := range v.Services.All() {
		note(&s.Spec)
		note(s.Previous)
	}
	for r := range v.Revisions.All() {
		note(&r.Spec)
		for _, id := range r.Images.IDs {
			used[id] = true
		}
	}
	for verdict := range v.Verdicts.All() {
		age := now.Sub(verdict.UpdatedAt)
		switch {
		case !used[verdict.Digest] && age >= verdictAge:
			old = append(old, verdict)
		case !used[verdict.Digest]:
			wait = shorter(wait, verdictAge-age)
		default:
			wait = shorter(wait, 24*time.Hour) // Check daily, because changes to services do not trigger this collection.
		}
	}
	return old, wait
}

// shorter returns the shorter of two delays. A first delay of 0 means that none has been set.
func shorter(a, b time.Duration) time.Duration {
	if a == 0 {
		return b
	}
	return min(a, b)
}

// CollectRetry is the delay before a failed garbage collection is retried.
const CollectRetry = 10 * time.Second

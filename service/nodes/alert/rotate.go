package alert

import (
	"cmp"
	"context"
	"fmt"
	"net/url"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Rotate replaces the credentials of an alert receiver after they have passed a test message. The receiver keeps
// its queued messages, its open alerts and its history.
func Rotate(ctx context.Context, c *control.Control, name string, change api.ReceiverRotation) error {
	before, err := find(c.View(), name)
	if err != nil {
		return err
	}
	spec, err := rotated(before.ReceiverSpec, change)
	if err != nil {
		return err
	}
	if err := test(ctx, c, spec); err != nil {
		return fmt.Errorf("%w; the receiver keeps its old credentials", err)
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		r, ok := tx.Receivers.Get(before.ID)
		if !ok {
			return control.NotFound(api.KindReceiver, name)
		}
		next := api.Clone(r)
		next.ReceiverSpec = spec
		next.Problem, next.ProblemIsPublic, next.Refused = "", false, nil
		return tx.Put(next)
	})
}

// rotated returns the spec with its new credentials.
func rotated(old api.ReceiverSpec, change api.ReceiverRotation) (api.ReceiverSpec, error) {
	if change.URL.IsZero() && change.Secret.IsZero() {
		return old, control.Invalid("nothing to rotate for receiver %s: give a new URL, a new secret, or both", old.Name)
	}
	spec := old
	spec.URL = cmp.Or(change.URL, old.URL)
	spec.Secret = change.Secret
	hasOwnSecret := !change.Secret.IsZero() || old.Type == api.ReceiverEmail && api.HasPassword(spec.URL.Reveal())
	if !hasOwnSecret && !old.Secret.IsZero() {
		if serverOf(spec) != serverOf(old) {
			return old, control.Invalid("the new URL of receiver %s is on another server, "+
				"which must not get the stored secret: give the secret, too", old.Name)
		}
		spec.Secret = old.Secret
	}
	err := validate(&spec)
	return spec, err
}

func serverOf(r api.ReceiverSpec) string {
	to, err := url.Parse(r.URL.Reveal())
	if err != nil {
		return ""
	}
	return to.Scheme + "://" + to.Host
}

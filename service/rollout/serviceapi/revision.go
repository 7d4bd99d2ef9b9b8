package serviceapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// UpdateRevision sets the revision for the tasks of a changed service, like setRevision, and requests its rollout.
// It is for changes that do not run the pre-update command, such as new data in a secret. A service that is already waiting for
// its pre-update command keeps waiting.
func UpdateRevision(tx *store.Tx, s *api.Service, images admission.NodeImages, now time.Time) error {
	old, ok := tx.Services.Get(s.ID)
	if err := setRevision(tx, s, images); err != nil || !ok {
		return err
	}
	forgetRecovered(&tx.View, s, old, now)
	if old.Hold != nil {
		keepPrevious(s, old)
		orchestrator.ContinueRollout(s, old)
	} else {
		orchestrator.RequestRollout(s, old, now)
	}
	return recordAdopted(tx, old, s)
}

// MaxLeftRevision limits the size, in bytes, of a revision with a record of its adopted settings. The transaction
// that writes it also has three service specs; see MaxSpec.
const MaxLeftRevision = 48 << 10

// recordAdopted stores the settings that have changed without a new revision in the revision that a service leaves, so
// that a rollback to that revision returns to what ran last. old is nil for a new service.
func recordAdopted(tx *store.Tx, old, s *api.Service) error {
	if old == nil || old.Revision == s.Revision {
		return nil
	}
	r, ok := tx.Revisions.Get(old.Revision)
	if !ok {
		return nil
	}
	adopted := specs.WorkloadOf(&old.Spec).Adopted()
	if r.Adopted != nil && specs.Same(adopted, specs.WorkloadOfRevision(r).Adopted()) {
		return nil
	}
	adopted.Scope = old.Scope()
	next := api.Clone(r)
	next.Adopted = &adopted
	if !fitsIn(&tx.View, next, MaxLeftRevision) {
		if r.Adopted == nil {
			return nil
		}
		next.Adopted = nil // An outdated record would be worse than none.
	}
	return tx.Put(next)
}

// fitsIn reports whether a value takes at most this many bytes in the store.
func fitsIn(v *store.View, value any, limit int) bool {
	if v.DataVersion() >= api.Version07 {
		return specs.Size(value) <= limit
	}
	raw, err := json.Marshal(value)
	return err == nil && len(raw) <= limit
}

// setRevision sets the revision for the tasks of a changed service. It keeps the current revision if that
// revision still matches the spec, and creates a new revision otherwise.
func setRevision(tx *store.Tx, s *api.Service, now admission.NodeImages) error {
	if r, ok := tx.Revisions.Get(s.Revision); ok {
		if !now.Rebuilt && specs.SameButPlacement(&r.Spec, &s.Spec) {
			now.Found = nil // ignore the images found on nodes if at most the placement changed
		}
		// Exclude the images of earlier revisions only if the image name is unchanged. A new image name uses
		// whichever image it currently refers to.
		if !now.Rebuilt && specs.ImageOf(&r.Spec) == specs.ImageOf(&s.Spec) {
			now.Found = withoutEarlier(tx, s, r, now.Found)
		}
		_, rebuilt := r.NextImages(now.Found)
		if !rebuilt && specs.Same(specs.InputsOf(&r.Spec), specs.InputsOf(&s.Spec)) {
			return nil
		}
	}
	r, err := newRevision(tx, s, now.Found)
	if err != nil {
		return err
	}
	s.Revision = r.ID
	return nil
}

// withoutEarlier filters the images found on nodes. It drops images that another revision of the service used
// and that the current revision r does not use. Otherwise, an unrelated change after a rollback would bring
// back the build that was rolled back.
func withoutEarlier(tx *store.Tx, s *api.Service, r *api.Revision, found []api.NodeImage) (out []api.NodeImage) {
	earlier := map[string]bool{}
	for o := range tx.Revisions.By(store.ByService, s.ID) {
		for _, id := range o.Images.IDs {
			earlier[id] = earlier[id] || o.OneOff == ""
		}
	}
	for _, n := range found {
		if !earlier[n.ID] || slices.Contains(r.Images.IDs, n.ID) {
			out = append(out, n)
		}
	}
	return out
}

// maxChanges limits the changes that a revision lists.
const maxChanges = 20

func newRevision(tx *store.Tx, s *api.Service, found []api.NodeImage) (*api.Revision, error) {
	r := &api.Revision{Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Number: 1}
	r.Images = admission.FirstImages(&tx.View, specs.ImageOf(&s.Spec), found)
	r.Scope, r.GuardedImages = s.Scope(), s.Requester.HasGuardedImages()
	if s.Requester != nil {
		r.ImageAuthor = s.Requester.ImageAuthor
	}
	r.Spec = specs.WithCronjobCapabilities(s.Spec)
	rebuilt := false
	if o, ok := tx.Revisions.Get(s.Revision); ok && specs.ImageOf(&o.Spec) == specs.ImageOf(&s.Spec) {
		r.Images, rebuilt = o.NextImages(found)
	}
	like := uint64(0)
	for o := range tx.Revisions.By(store.ByService, s.ID) {
		r.Number = max(r.Number, o.Number+1)
		if o.Number > like && specs.SameButPlacement(&o.Spec, &s.Spec) && r.Images.Covers(o.Images) {
			like, r.Like = o.Number, o.First()
		}
		if o.ID == s.Revision {
			r.From, r.Changes = o.Number, specs.Changes(&o.Spec, &r.Spec)
			if rebuilt {
				r.Changes = append([]string{"image " + specs.ImageOf(&s.Spec) + " rebuilt"}, r.Changes...)
			}
		}
	}
	if n := len(r.Changes); n > maxChanges {
		r.Changes = append(r.Changes[:maxChanges:maxChanges], fmt.Sprintf("%d more", n-maxChanges))
	}
	// The first record tells this revision from one without a record, whose settings may have changed unrecorded.
	r.Adopted = new(specs.WorkloadOf(&s.Spec).Adopted())
	if !fitsIn(&tx.View, r, MaxLeftRevision) {
		r.Adopted = nil
	}
	return r, tx.Put(r)
}

package serviceapi

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/routeapi"
	"shoal/service/admission"
	"shoal/service/specs"
)

// Restored is a service as an earlier release of its stack had it.
type Restored struct {
	Spec         swarm.ServiceSpec
	Images       api.ImageSet   // what the name of its image referred to
	Unprepared   bool           // the command before its update has yet to succeed
	RegistryAuth string         // "" keeps the current one
	Requester    *api.Requester // who asked for the spec; nil if that is unknown
}

// Restore creates or updates a service, as a request with this spec would. But its tasks run the given images,
// whatever the name refers to by now. old is nil if the service does not exist.
func Restore(ctx context.Context, c *control.Control, old *api.Service, to Restored) (id string, err error) {
	// Every other image counts as outdated: a node that cannot get the right one must not run a later build.
	to.Images.Since = c.Now().UTC()
	ch := newService(to.Spec, to.RegistryAuth)
	if ch.restored, ch.SkipBefore = &to, !to.Unprepared; old != nil {
		ch.id, ch.ref, ch.Version = old.ID, old.ID, old.Version
	}
	return ch.id, changeService(ctx, c, ch)
}

// updateRevision sets the revision of a changed service.
func (ch *change) updateRevision(tx *store.Tx, s *api.Service) error {
	// A policy may have added a digest.
	if ch.restored == nil || len(ch.restored.Images.IDs) == 0 || specs.ImageOf(&s.Spec) != specs.ImageOf(&ch.restored.Spec) {
		return setRevision(tx, s, ch.answers.images)
	}
	before := s.Revision
	if err := setRevision(tx, s, admission.NodeImages{}); err != nil {
		return err
	}
	r, _ := tx.Revisions.Get(s.Revision)
	if slices.Equal(r.Images.IDs, ch.restored.Images.IDs) {
		return nil
	}
	if r.ID == before {
		var err error
		if r, err = newRevision(tx, s, nil); err != nil {
			return err
		}
		r.Changes = []string{"earlier build of image " + specs.ImageOf(&s.Spec)}
	}
	r = api.Clone(r)
	r.Images, r.Like = ch.restored.Images, ""
	for o := range tx.Revisions.By(store.ByService, s.ID) {
		if o.ID != r.ID && o.OneOff == "" && slices.Equal(o.Images.IDs, r.Images.IDs) && specs.SameButPlacement(&o.Spec, &r.Spec) {
			r.Like = o.First() // tasks that an update has not reached stay
		}
	}
	s.Revision = r.ID
	return tx.Put(r)
}

// WrittenSpec returns the spec of a service without what managers have added to its labels.
func WrittenSpec(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	return routeapi.WithoutMark(v, s, spec)
}

// Status returns how many tasks of a service run, and how many should.
func Status(v *store.View, s *api.Service) *swarm.ServiceStatus { return serviceStatus(v, s) }

package serviceapi

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Restored describes a service as it was in an earlier release of its stack.
type Restored struct {
	Spec         swarm.ServiceSpec
	Images       api.ImageSet   // the images that the spec's image name referred to at the time of the release
	Unprepared   bool           // the pre-update command has not succeeded yet
	Completed    bool           // the service is a job that had completed, and must not run again
	RegistryAuth string         // "" keeps the current registry credentials
	Requester    *api.Requester // the user who submitted the spec, or nil if unknown
	RestoreID    string         // the ID of the restore, if the service comes from a backup
	// Volumes are those that the restored stack declares.
	Volumes []api.VolumeSpec
	// Maintenance is the maintenance mode of a service that this one replaces, or nil.
	Maintenance *api.HTTPMaintenance
}

// Restore creates or updates a service like a normal request with this spec, except that the tasks run the
// given images even if the image name now refers to a different image. old is nil if the service does not
// exist.
func Restore(ctx context.Context, c *control.Control, old *api.Service, to Restored) (id string, err error) {
	ch := restoreChange(c, old, to)
	return ch.id, changeService(ctx, c, ch)
}

func restoreChange(c *control.Control, old *api.Service, to Restored) *change {
	// Treat every other image with this name as outdated, so that a node that cannot get the restored image
	// does not run a later build instead.
	to.Images.Since = c.Now().UTC()
	ch := newService(to.Spec, to.RegistryAuth)
	ch.restored, ch.SkipBefore = &to, !to.Unprepared
	ch.volumes = to.Volumes
	if old != nil {
		ch.id, ch.ref, ch.Version = old.ID, old.ID, old.Version
	}
	return ch
}

// updateRevision sets the revision of a changed service.
func (ch *change) updateRevision(tx *store.Tx, s *api.Service) error {
	// An admission policy may have pinned the image to a digest.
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
			r.Like = o.First() // tasks that still run this build, because the update had not replaced them yet, are kept
		}
	}
	s.Revision = r.ID
	return tx.Put(r)
}

// WrittenSpec returns the spec of a service without the label values that managers have added.
func WrittenSpec(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	return routeapi.WithoutMark(v, s, spec)
}

// Status returns the number of running and desired tasks of a service.
func Status(v *store.View, s *api.Service) *swarm.ServiceStatus { return serviceStatus(v, s) }

// SetAwaitsRestore keeps services from starting new tasks, or allows it again. It skips services that do not exist.
func SetAwaitsRestore(ctx context.Context, state *store.Store, serviceIDs []string, awaits bool) error {
	return state.UpdateEach(ctx, serviceIDs, func(tx *store.Tx, id string) error {
		s, exists := tx.Services.Get(id)
		if !exists || s.AwaitsRestore == awaits {
			return nil
		}
		s = api.Clone(s)
		s.AwaitsRestore = awaits
		return tx.Put(s)
	})
}

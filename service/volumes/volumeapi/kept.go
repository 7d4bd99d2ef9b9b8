package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// adoptAgain is how long the leader waits after it has failed to adopt the volumes of a service.
const adoptAgain = 10 * time.Second

// adoptKeptVolumes adds the volumes that nodes report in api.TaskData.KeptVolumes to the specs of their services.
func adoptKeptVolumes(ctx context.Context, c *control.Control) error {
	feed := c.Watch(api.KindTask)
	defer feed.Close()
	due := map[string]bool{} // service IDs
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		case <-retry:
		}
		v, dirty, all := feed.TakeView()
		var changed []*api.Task
		if all {
			changed = slices.Collect(v.Tasks.All())
		}
		for _, d := range dirty {
			if t, ok := v.Tasks.Get(d.ID); ok {
				changed = append(changed, t)
			}
		}
		for _, t := range changed {
			if len(t.Data().KeptVolumes) > 0 {
				due[t.ServiceID] = true
			}
		}
		for _, id := range slices.Sorted(maps.Keys(due)) {
			err := c.Update(ctx, func(tx *store.Tx) error { return AdoptKeptVolumes(tx, id) })
			if err == nil {
				delete(due, id)
			} else if ctx.Err() == nil {
				c.Log.Warn("cannot adopt the volumes of an image; retrying", zap.String("service", id), zap.Error(err))
				retry = time.After(adoptAgain)
			}
		}
	}
}

// AdoptKeptVolumes mounts the volumes that the tasks of a service already use. It changes the current revision in place,
// because that revision then describes the containers as they are, and no task must be replaced.
func AdoptKeptVolumes(tx *store.Tx, serviceID string) error {
	old, ok := tx.Services.Get(serviceID)
	if !ok {
		return nil
	}
	r, ok := tx.Revisions.Get(old.Revision)
	added := mountsToAdopt(&tx.View, old)
	if !ok || len(added) == 0 {
		return nil
	}
	s, r := api.Clone(old), api.Clone(r)
	s.Spec = api.WithMounts(s.Spec, slices.Concat(specs.MountsOf(&s.Spec), added))
	r.Spec = api.WithMounts(r.Spec, slices.Concat(specs.MountsOf(&r.Spec), added))
	if err := Declare(tx, s, old, nil); err != nil {
		return err
	}
	if err := tx.Put(r); err != nil {
		return err
	}
	return tx.Put(s)
}

// mountsToAdopt returns the mounts for the volumes that the tasks of a service's current revision have reported.
func mountsToAdopt(v *store.View, s *api.Service) (added []mount.Mount) {
	reported := map[string]string{}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Revision != s.Revision || t.OneOff != nil || !scheduler.Wanted(t) {
			continue
		}
		for target, name := range t.Data().KeptVolumes {
			if !api.IsEngineVolumeName(reported[target]) {
				reported[target] = name
			}
		}
	}
	for _, target := range slices.Sorted(maps.Keys(reported)) {
		m, ok := api.MountToKeep(&s.Spec, target)
		if name := reported[target]; api.IsEngineVolumeName(name) {
			// No template gives the names of the anonymous volumes of several replicas.
			m = api.KeptMount(&s.Spec, target, name)
		}
		// A sidecar is scaled with its main service, and only that service has the label for autoscaling.
		if ok && (isPerSlot(s, m) || api.RunsOneReplica(&v.MainOf(s).Spec)) {
			added = append(added, m)
		}
	}
	return added
}

// isPerSlot reports whether a mount gives each replica of a service its own volume.
func isPerSlot(s *api.Service, m mount.Mount) bool {
	spec := api.WithMounts(s.Spec, []mount.Mount{m})
	return slices.ContainsFunc(api.VolumeMounts(s.ID, &spec, 1), func(named api.VolumeMount) bool { return named.PerSlot })
}

// WithKeptVolumes returns the spec that a client has sent, with the volumes that were kept for the service's VOLUME
// paths. A new service, for which old is nil, continues with those that were kept below the same data.
func WithKeptVolumes(v *store.View, spec swarm.ServiceSpec, old *api.Service) swarm.ServiceSpec {
	if old != nil {
		return api.WithKeptVolumes(spec, old.Spec)
	}
	if !api.WritesMounts(&spec) {
		return spec
	}
	for vol := range v.Volumes.All() {
		name := vol.Labels[api.KeptVolumeLabel]
		isOwn := vol.Labels[api.StackLabel] == spec.Labels[api.StackLabel]
		if name == "" || !isOwn || vol.State == api.VolumeRemoving {
			continue
		}
		for _, last := range vol.LastMounts {
			m := api.KeptMount(&spec, last.Target, vol.Name)
			if _, ok := api.MountToKeep(&spec, last.Target); ok && api.MountLabels(m)[api.KeptVolumeLabel] == name {
				spec = api.WithMounts(spec, append(slices.Clip(specs.MountsOf(&spec)), m))
			}
		}
	}
	return spec
}

// unadopted returns the anonymous volumes with data that a service should keep, but that its spec does not mount. The
// task's node may be too old to name them, or several replicas may have one each.
func unadopted(t *api.Task, s *api.Service) (all []api.ImageVolume) {
	all = api.ImageVolumesIn(t.Warnings())
	for _, target := range slices.Sorted(maps.Keys(t.Data().KeptVolumes)) {
		if api.IsEngineVolumeName(t.Data().KeptVolumes[target]) {
			all = append(all, api.ImageVolume{Path: target, Mount: cmp.Or(api.ParentMount(&s.Spec, target).Source, "a named volume")})
		}
	}
	return slices.DeleteFunc(all, func(found api.ImageVolume) bool {
		_, mustKeep := api.MountToKeep(&s.Spec, found.Path)
		return !mustKeep
	})
}

// CheckKeptVolumes refuses an update that would replace a task whose data at a VOLUME path cannot be kept. The user
// settles that with a mount at the path, or with api.NoHomeLabel.
func CheckKeptVolumes(v *store.View, s, old *api.Service) error {
	if old == nil || s.Revision == old.Revision || !mayHaveImageVolumes(old) {
		return nil
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff != nil || !scheduler.Wanted(t) || api.Terminal(t.Status.State) {
			continue
		}
		n, _ := v.Nodes.Get(t.NodeID)
		atRisk := unadopted(t, old)
		if !n.Supports(api.Version07) && t.Status.State == swarm.TaskStateRunning {
			atRisk = append(atRisk, newImageVolumes(s, old)...)
		}
		for _, found := range atRisk {
			m, isMounted := api.MountAt(&s.Spec, found.Path)
			isSettled := isMounted && api.MountLabels(m)[api.ImageVolumeLabel] == "" || api.HasNoHome(s.Spec.Labels, found.Path)
			_, mustKeep := api.MountToKeep(&s.Spec, found.Path)
			// A node gives a new task the anonymous volume of the slot's last container, if the spec has no mount there.
			isPassedOn := mustKeep && n.Supports(api.Version07) && api.RunsOneReplica(&s.Spec)
			if isSettled || isPassedOn {
				continue
			}
			fix := found.Remedy()
			if !n.Supports(api.Version07) {
				fix = "first upgrade shoal on node " + control.NodeName(v, t.NodeID) + ", which keeps that data. Otherwise " + fix
			}
			err := refuse("the update would start service %s without its data at %s, which is in an anonymous volume of the image: %s",
				s.Spec.Name, found.Path, fix)
			return api.WithReason(err, api.Reason{Code: api.ReasonImageVolume, Name: found.Mount})
		}
	}
	return nil
}

// newImageVolumes returns the VOLUME paths at which a Compose project begins to mount a volume. Its tasks may have
// anonymous volumes there, which a node before api.Version07 does not report.
func newImageVolumes(s, old *api.Service) (all []api.ImageVolume) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		if _, wasNeeded := api.MountToKeep(&old.Spec, m.Target); wasNeeded && m.Labels[api.ImageVolumeLabel] != "" {
			all = append(all, api.ImageVolume{Path: m.Target, Mount: m.Name})
		}
	}
	return all
}

// mayHaveImageVolumes reports whether the tasks of a service can report data at a VOLUME path.
func mayHaveImageVolumes(s *api.Service) bool {
	return api.WritesMounts(&s.Spec) || api.HasComposeRules(s.Spec.Labels)
}

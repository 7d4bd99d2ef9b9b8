package service

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/autoscale"
)

// A volume with a home that a service writes with one task at a time must never have two writers: two
// database servers on one directory corrupt it. The node enforces that (api.TaskVolume.OneWriter). The
// orchestrator stops the old task of a slot in time, so that the node does not hold the new task forever.

// RunsOneTask reports whether a service asks for at most one task at a time.
func RunsOneTask(spec *swarm.ServiceSpec) bool {
	if spec.Mode.ReplicatedJob != nil {
		total, concurrent := api.JobSize(spec.Mode)
		return min(total, concurrent) <= 1
	}
	if spec.Mode.Replicated == nil || api.Replicas(spec.Mode) > 1 {
		return false
	}
	if spec.Labels[api.AutoscaleLabel] == "" {
		return true
	}
	scale, err := autoscale.Parse(spec.Labels)
	return err == nil && scale.Most() <= 1
}

// runsConcurrently reports whether the schedule of a service asks for several tasks at the same time.
func runsConcurrently(s *api.Service) bool {
	if s.Schedule == nil {
		return false
	}
	_, concurrent := api.JobSize(modeOf(s))
	return s.Settings().Overlap == api.OverlapAllow || !api.Job(s.Spec.Mode) && concurrent > 1
}

// writesAlone reports whether a task of a service must be the only writer of a mounted volume that has a
// home. vol is nil if the volume is not stored yet.
func writesAlone(s *api.Service, m api.VolumeMount, vol *api.Volume) bool {
	if m.ReadOnly || m.AllowsOverlap(vol) {
		return false
	}
	return m.PerSlot || RunsOneTask(&s.Spec) && !runsConcurrently(s)
}

// OneWriterMounts returns the mounts of a service whose volumes only one of its tasks may write at a time.
func OneWriterMounts(v *store.View, s *api.Service) (out []api.VolumeMount) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		hasHome := stored && vol.State != api.VolumeShared || !stored && slices.Contains(s.Homes, m.Source)
		if hasHome && m.Follows() && writesAlone(s, m, vol) {
			out = append(out, m)
		}
	}
	return out
}

// CanaryConflict returns why a canary must not run: it would write a volume that the task of its stable
// service writes alone. It returns "" if there is no conflict, or if the service is not a canary.
func CanaryConflict(v *store.View, canary *api.Service) string {
	name := canary.Spec.Labels[api.CanaryOfLabel]
	if name == "" {
		return ""
	}
	stable, ok := v.Services.One(store.ByName, name)
	if !ok {
		return ""
	}
	written := api.WrittenVolumes(canary.ID, &canary.Spec, 1)
	for _, m := range OneWriterMounts(v, stable) {
		if slices.Contains(written, m.Name) {
			return fmt.Sprintf("volume %s allows one writer at a time, and a canary would write it at the same time as service %s: "+
				"update %[2]s without a canary, or give the volume the label %s=true if two writers are safe", m.Name, name, api.VolumeOverlapLabel)
		}
	}
	return ""
}

// soleVolumes returns the names of the volumes that a task must write alone. Users ask explicitly for
// one-off tasks to run next to the service's task.
func (p pin) soleVolumes(t *api.Task) []string {
	if t.OneOff != nil {
		return nil
	}
	return p.oneWriter
}

// otherWriter returns a task of the slot that may be writing a volume that t must write alone, and the name
// of that volume. It returns nil if there is none.
func (p *planner) otherWriter(s *slot, t *task) (*task, string) {
	sole := p.pin(t).soleVolumes(t.Task)
	if len(sole) == 0 {
		return nil, ""
	}
	for _, o := range s.tasks {
		started := !o.gone && o.DesiredState == swarm.TaskStateRunning && !o.over() && !p.nodeLost(o)
		if o == t || !started && !p.stopping(o) {
			continue
		}
		for _, name := range api.WrittenVolumes(p.serviceID, &p.revision(o).Spec, o.Slot) {
			if slices.Contains(sole, name) {
				return o, name
			}
		}
	}
	return nil, ""
}

// handOverVolumes stops tasks that would otherwise run until their replacement does, if the replacement has
// to write their volume alone. The old task serves until the new container is created, so an image that
// cannot be pulled stops nothing.
func (p *planner) handOverVolumes() {
	if p.pins == nil {
		return
	}
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			prepared := t.DesiredState == swarm.TaskStateReady && t.Status.State == swarm.TaskStateReady
			if !prepared || p.waitsToRestart(t) || p.heldByVolumes(t) {
				continue
			}
			old, _ := p.otherWriter(s, t)
			if old == nil || old.DesiredState != swarm.TaskStateRunning || old.RunsOnce() {
				continue // it is stopping already, or is a job that ends when its work is done
			}
			if old.outgoing || t.Revision == p.service.Revision {
				old.stopOutgoing()
				t.edit().StartBy = nil // the old task's grace period does not count as start time
			}
		}
	}
}

// blockedByWriter reports whether a task must not run yet because another task of its slot writes its volume.
func (p *planner) blockedByWriter(s *slot, t *task) bool {
	other, _ := p.otherWriter(s, t)
	return other != nil
}

// showWriter says in the status of a prepared task which other task it waits for, and removes that text
// when the wait is over.
func (p *planner) showWriter(s *slot, t *task) {
	if t.Status.State != swarm.TaskStateReady || t.Status.Err != "" && !strings.HasPrefix(t.Status.Err, api.OneWriterPrefix) {
		return
	}
	why := ""
	if other, volume := p.otherWriter(s, t); other != nil {
		why = api.WaitsForWriter(volume, other.ID)
	}
	if t.Status.Err != why {
		t.edit().Status.Err = why
	}
}

// markOneWriter sets which volumes a task has to write alone. That is repeated when the task is told to run, as
// the number of replicas or the volume's labels may have changed since the task got its node.
func (t *task) markOneWriter(pin pin) {
	if len(t.Volumes) == 0 {
		return
	}
	sole := pin.soleVolumes(t.Task)
	volumes := slices.Clone(t.Volumes)
	for i := range volumes {
		volumes[i].OneWriter = slices.Contains(sole, volumes[i].Name)
	}
	t.edit().Volumes = volumes
}

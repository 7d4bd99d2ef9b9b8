package orchestrator

import (
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// If a service writes to a volume that has a home node with only one task at a time, the volume must never
// have two writers, because two database servers corrupt a shared data directory. The node enforces this (see
// api.TaskVolume.OneWriter). The orchestrator stops a slot's old task at the right moment, so that the node
// does not block the new task forever.

// RunsOneTask reports whether a service spec asks for at most one task at a time.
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

// runsConcurrently reports whether a scheduled service may run several tasks at the same time.
func runsConcurrently(s *api.Service) bool {
	if s.Schedule == nil {
		return false
	}
	_, concurrent := api.JobSize(modeOf(s))
	return s.Settings().Overlap == api.OverlapAllow || !api.Job(s.Spec.Mode) && concurrent > 1
}

// writesAlone reports whether a service's task must be the only writer of a mounted volume that has a home
// node. vol is nil if the volume is not stored yet.
func writesAlone(s *api.Service, m api.VolumeMount, vol *api.Volume) bool {
	// The mount may be that of a revision, whose volume settings are not updated.
	for _, now := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		if now.Source == m.Source {
			m.Labels = now.Labels
		}
	}
	if m.ReadOnly || m.AllowsOverlap(vol) {
		return false
	}
	if m.Type == api.DataHostPath && !api.HasProjectHostPaths(&s.Spec) {
		return false // As in Swarm, the service's update order decides. Many such mounts are never written.
	}
	return m.PerSlot || RunsOneTask(&s.Spec) && !runsConcurrently(s)
}

// HasHome reports whether the data of a service's mount has a home node, or is about to get one. vol is nil if the
// data has no record yet.
func HasHome(v *store.View, s *api.Service, m api.VolumeMount, vol *api.Volume) bool {
	switch {
	case !m.RunsOnHomeNode() || m.HoldsLogs(vol) || m.Type == api.DataHostPath && NeedsSeveralNodes(&s.Spec):
		return false
	case vol == nil:
		return RequestsHome(v, s, m)
	}
	return vol.State != api.VolumeShared && !vol.IsPerNodeFor(s)
}

// OneWriterMounts returns the mounts of a service whose data only one of its tasks may write at a time.
func OneWriterMounts(v *store.View, s *api.Service) (out []api.VolumeMount) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		if HasHome(v, s, m, vol) && writesAlone(s, m, vol) {
			out = append(out, m)
		}
	}
	return out
}

// CanaryConflict returns the reason why a canary must not run: it would write to a volume that only the task
// of its stable service may write to. It returns "" if there is no conflict or the service is not a canary.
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
		// Canaries with other types of data only get a warning, because such paths often hold nothing but logs or caches.
		if m.Type == api.DataVolume && slices.Contains(written, m.Name) {
			return fmt.Sprintf("volume %s allows one writer at a time, and a canary would write it at the same time as service %s: "+
				"update %[2]s without a canary, or give the volume the label %s=true if two writers are safe", m.Name, name, api.VolumeOverlapLabel)
		}
	}
	return ""
}

// soleVolumes returns the names of the volumes that a task must be the only writer of. One-off tasks are
// exempt, because users explicitly ask for them to run alongside the service's task.
func (p pin) soleVolumes(t *api.Task) []string {
	if t.OneOff != nil {
		return nil
	}
	return p.oneWriter
}

// otherWriter returns another task in the slot that may be writing to a volume that t must be the only writer
// of, and the name of that volume. It returns nil if there is no such task.
func (p *startPlanner) otherWriter(s *slot, t *task) (*task, string) {
	pin := p.pin(t)
	sole := pin.soleVolumes(t.Task)
	if len(sole) == 0 {
		return nil, ""
	}
	for _, o := range s.tasks {
		started := !o.gone && o.DesiredState == swarm.TaskStateRunning && !o.over() && !p.nodeLost(o)
		if o == t || !started && !p.stopping(o) {
			continue
		}
		for _, vol := range pin.volumes {
			if slices.Contains(sole, vol.Name) && p.writes(o, vol) {
				return o, vol.InspectName()
			}
		}
	}
	return nil, ""
}

// writes reports whether a task mounts data with write access. It must find all writers that the node finds, because the
// node would otherwise wait for a task that is never stopped.
func (p *startPlanner) writes(t *task, vol *api.Volume) bool {
	if vol.Type == api.DataProjectFiles && vol.Home != t.NodeID && p.pin(t).awayFromFiles(t.Task) {
		return false // The task has only its own node's copy of the files.
	}
	spec := &p.revision(t).Spec
	overlaps := func(source string) bool {
		return vol.Type == api.DataHostPath && path.IsAbs(source) && api.PathsOverlap(path.Clean(source), vol.HostPath)
	}
	isWritten := func(m api.VolumeMount) bool { return !m.ReadOnly && (m.Name == vol.Name || overlaps(m.HostPath)) }
	return slices.ContainsFunc(api.DataMounts(p.service, spec, t.Slot), isWritten) || slices.ContainsFunc(api.WrittenBinds(spec), overlaps)
}

// handOverVolumes stops old tasks that would otherwise run until their replacement is running, if the
// replacement must be the only writer of their volume. The old task keeps serving until the new container has
// been created, so an image that cannot be pulled causes no downtime.
func (p *startPlanner) handOverVolumes() {
	if p.pins == nil {
		return
	}
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			p.releaseWaiting(t)
			prepared := t.DesiredState == swarm.TaskStateReady && t.Status.State == swarm.TaskStateReady
			if !prepared || t.HasUnpreparedSidecar() || p.waitsToRestart(t) || p.heldByVolumes(t) {
				continue
			}
			old, _ := p.otherWriter(s, t)
			if old == nil || old.DesiredState != swarm.TaskStateRunning || old.RunsOnce() {
				continue // The old task is already stopping, or it is a job task that exits when its work is done.
			}
			if (old.outgoing || t.Revision == p.service.Revision) && p.takeTurn(old) {
				old.stopOutgoing()
				t.edit().StartBy = nil // The old task's stop grace period must not count toward the new task's start timeout.
			}
		}
	}
}

// blockedByWriter reports whether a task must not start yet because another task in its slot is writing to
// its volume.
func (p *startPlanner) blockedByWriter(s *slot, t *task) bool {
	other, _ := p.otherWriter(s, t)
	return other != nil
}

// showWriter records in a prepared task's status which other task it is waiting for, and removes that message
// when the wait is over.
func (p *startPlanner) showWriter(s *slot, t *task) {
	if t.Status.State != swarm.TaskStateReady || t.Status.Err != "" && t.StatusReason().Code != api.ReasonWaitsForWriter {
		return
	}
	why := ""
	if other, volume := p.otherWriter(s, t); other != nil {
		why = api.WaitsForWriter(volume, other.ID)
	}
	if t.Status.Err != why {
		t.edit().SetError(why, api.Reason{Code: api.ReasonWaitsForWriter})
	}
}

// markOneWriter marks the volumes that a task must be the only writer of. It is called again when the task is
// told to run, because the number of replicas or the volume's labels may have changed since the task was
// scheduled.
func (t *task) markOneWriter(pin pin) {
	if len(t.Volumes) == 0 {
		return
	}
	sole := pin.soleVolumes(t.Task)
	volumes, data := slices.Clone(t.HomeVolumes()), t.Data()
	for i, v := range volumes {
		volumes[i].OneWriter = slices.Contains(sole, v.Name)
	}
	data.HostPaths = slices.Clone(data.HostPaths)
	for i, h := range data.HostPaths {
		data.HostPaths[i].OneWriter = slices.Contains(sole, h.Name)
	}
	t.edit().Volumes = volumes
	t.edit().SetData(data)
}

// releaseWaiting renews the marks of a task that its node holds back, so that allowing several writers ends the wait.
func (p *startPlanner) releaseWaiting(t *task) {
	if t.over() || t.Status.Err == "" || t.StatusReason().Code != api.ReasonWaitsForWriter {
		return
	}
	pin := p.pin(t)
	isOutdated := func(v api.TaskVolume) bool { return v.OneWriter && !slices.Contains(pin.oneWriter, v.Name) }
	if !pin.wait && slices.ContainsFunc(t.PinnedData(), isOutdated) {
		t.markOneWriter(pin)
	}
}

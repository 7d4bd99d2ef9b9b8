package api

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// The engine gives each VOLUME path of an image an anonymous volume, which is lost with its container. Only the node that
// creates the container is sure to know these paths. So that node mounts a named volume instead, and reports it in
// TaskData.KeptVolumes. The leader then adds the mount to the service's spec, where it is a volume like any other.

// KeptVolumeLabel marks the mount of a volume that the leader has added for a VOLUME path, and that stays through all
// updates. Its value is the result of keptName, which says whose data the volume has.
const KeptVolumeLabel = "com.shoal.kept-volume"

// EverySlot in the name of a volume gives each replica of a service its own volume.
const EverySlot = "{{.Task.Slot}}"

// AnonymousVolumeName returns the name of the volume that stands for an anonymous volume of a Compose project.
func AnonymousVolumeName(service, target, slot string) string {
	target = path.Clean(target)
	return service + nameSuffix(target) + "-" + slot
}

// nameSuffix returns the part of a volume's name that stands for a clean path.
func nameSuffix(target string) string {
	base := strings.Map(func(r rune) rune {
		if r == '_' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, path.Base(target))
	return fmt.Sprintf("-%s-%.3x", base, sha256.Sum256([]byte(target)))
}

// IsEngineVolumeName reports whether a name has the form that the engine chooses for an anonymous volume.
func IsEngineVolumeName(name string) bool {
	return len(name) == 64 && strings.Trim(name, "0123456789abcdef") == ""
}

// RunsOneReplica reports whether a service is replicated, and neither has nor scales to more than one replica.
func RunsOneReplica(spec *swarm.ServiceSpec) bool {
	limits := spec.Labels[AutoscaleLabel]
	mayGrow := limits != "" && (!strings.HasSuffix(limits, "-1") || spec.Labels[AutoscaleScheduleLabel] != "")
	return spec.Mode.Replicated != nil && Replicas(spec.Mode) <= 1 && !mayGrow
}

func mountsOf(spec *swarm.ServiceSpec) []mount.Mount {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Mounts
	}
	return nil
}

// MountLabels returns the labels that a mount gives its volume.
func MountLabels(m mount.Mount) map[string]string {
	if m.VolumeOptions == nil {
		return nil
	}
	return m.VolumeOptions.Labels
}

// MountAt returns the mount of a spec at a clean path in the container.
func MountAt(spec *swarm.ServiceSpec, target string) (mount.Mount, bool) {
	for _, m := range mountsOf(spec) {
		if path.Clean(m.Target) == target {
			return m, true
		}
	}
	return mount.Mount{}, false
}

// ParentMount returns the user's nearest mount above a clean path, or the zero value.
func ParentMount(spec *swarm.ServiceSpec, target string) (parent mount.Mount) {
	for _, m := range mountsOf(spec) {
		m.Target = path.Clean(m.Target)
		isAdded := MountLabels(m)[KeptVolumeLabel] != "" || MountLabels(m)[ImageVolumeLabel] != ""
		if !isAdded && m.Target != target && PathContains(m.Target, target) && len(m.Target) > len(parent.Target) {
			parent = m
		}
	}
	return parent
}

// keptName returns the name for the data at a VOLUME path. Below a named volume, the name follows from that volume, so
// that a renamed service finds the data, and a service with another volume does not.
func keptName(spec *swarm.ServiceSpec, target string) string {
	parent := ParentMount(spec, target)
	owner, below := spec.Name, target
	switch {
	case parent.Type == mount.TypeVolume && parent.Source != "":
		owner, below = parent.Source, strings.TrimPrefix(target, parent.Target)
		if parent.VolumeOptions != nil {
			below = path.Join("/", parent.VolumeOptions.Subpath, below)
		}
	case parent.Source != "":
		below = path.Join(parent.Source, strings.TrimPrefix(target, parent.Target))
	}
	suffix := strings.ReplaceAll(nameSuffix(below), "_", "-") // An underscore would make the name Ambiguous.
	if name, isPreview := strings.CutSuffix(owner, PreviewVolumeSuffix); isPreview {
		return name + suffix + PreviewVolumeSuffix
	}
	return owner + suffix
}

// KeptMount returns the mount that has KeptVolumeLabel, with the settings of the volume above it. volume is the engine's
// name for an anonymous volume that already has the data. Any other value stands for the usual name.
func KeptMount(spec *swarm.ServiceSpec, target, volume string) mount.Mount {
	name := keptName(spec, target)
	labels := map[string]string{KeptVolumeLabel: name}
	if stack := spec.Labels[StackLabel]; stack != "" {
		labels[StackLabel] = stack
	}
	for label, value := range MountLabels(ParentMount(spec, target)) {
		// Both volumes are saved in one pause, so the backup commands must run only once.
		if strings.HasPrefix(label, SettingPrefix) && label != BeforeBackupLabel && label != AfterBackupLabel {
			labels[label] = value
		}
	}
	if IsEngineVolumeName(volume) {
		name = volume
	}
	return mount.Mount{Type: mount.TypeVolume, Source: name, Target: target, VolumeOptions: &mount.VolumeOptions{Labels: labels}}
}

// ImageVolumeMount returns the mount with which each replica in a Compose project keeps the data at a VOLUME path.
func ImageVolumeMount(spec *swarm.ServiceSpec, target string) mount.Mount {
	labels := map[string]string{StackLabel: spec.Labels[StackLabel], ImageVolumeLabel: "true", AnonymousVolumeLabel: "true"}
	source := AnonymousVolumeName(spec.Name, target, EverySlot)
	return mount.Mount{Type: mount.TypeVolume, Source: source, Target: target, VolumeOptions: &mount.VolumeOptions{Labels: labels}}
}

// MountToKeep returns the mount that a spec needs at a clean VOLUME path of its image. ok is false if the spec has a mount
// there, or if the data is disposable. A Compose project keeps all paths. Other services keep those below their data.
func MountToKeep(spec *swarm.ServiceSpec, target string) (m mount.Mount, ok bool) {
	_, isMounted := MountAt(spec, target)
	isDisposable := HasNoHome(spec.Labels, target) || IsScratchPath(target) || spec.Labels[CanaryOfLabel] != ""
	if isMounted || isDisposable || spec.Mode.Replicated == nil || !path.IsAbs(target) || strings.Contains(target, "{{") {
		return m, false
	}
	if HasComposeRules(spec.Labels) && !AsPreview(spec.Labels[StackLabel]).IsPreview() {
		return ImageVolumeMount(spec, target), true
	}
	parent := ParentMount(spec, target)
	if parent.ReadOnly || HasNoHome(spec.Labels, parent.Target) {
		return m, false
	}
	if parent.Type == mount.TypeBind {
		return KeptMount(spec, target, ""), isDataPath(parent.Source) && RunsOneReplica(spec)
	}
	for _, above := range VolumeMounts("", spec, 1) {
		if path.Clean(above.Target) != parent.Target {
			continue
		}
		settings, _ := ReadVolumeSettings(above.Labels)
		isInMemory := above.Local && above.HostPath == ""
		hasData := above.Homeless == "" || above.Driver && !isInMemory
		return KeptMount(spec, target, ""), hasData && !settings.NoHome && (above.PerSlot || RunsOneReplica(spec))
	}
	return m, false
}

// WithMounts returns a spec with other mounts. It does not change the values that the spec points to.
func WithMounts(spec swarm.ServiceSpec, mounts []mount.Mount) swarm.ServiceSpec {
	container := *spec.TaskTemplate.ContainerSpec
	container.Mounts = mounts
	spec.TaskTemplate.ContainerSpec = &container
	return spec
}

// WithKeptVolumes gives a new spec the mounts of the previous spec that have KeptVolumeLabel, which no file lists. Such a
// mount ends if the volume above it changes, if the user mounts something else at its path, or if NoHomeLabel lists it.
func WithKeptVolumes(next, had swarm.ServiceSpec) swarm.ServiceSpec {
	for _, old := range mountsOf(&had) {
		if MountLabels(old)[KeptVolumeLabel] == "" || next.TaskTemplate.ContainerSpec == nil {
			continue
		}
		mounts := slices.Clone(mountsOf(&next))
		i := slices.IndexFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == old.Target })
		if i >= 0 && (mounts[i].Source != old.Source || MountLabels(mounts[i])[KeptVolumeLabel] == "") {
			continue
		}
		kept := KeptMount(&next, old.Target, old.Source)
		kept.Source = old.Source // The copy of a stack has renamed its volumes.
		stays := keptName(&next, old.Target) == keptName(&had, old.Target) && !HasNoHome(next.Labels, old.Target)
		switch {
		case stays && i >= 0:
			mounts[i] = kept
		case stays:
			mounts = append(mounts, kept)
		case i >= 0:
			mounts = slices.Delete(mounts, i, i+1)
		}
		next = WithMounts(next, mounts)
	}
	return next
}

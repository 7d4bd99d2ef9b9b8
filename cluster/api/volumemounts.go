package api

import (
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// VolumeMount is a mount of a named volume in a service. DataMounts also describes other types of data with it.
type VolumeMount struct {
	Source   string // the volume name as written in the service spec
	Name     string // the volume name with its template placeholders filled in
	Labels   map[string]string
	ReadOnly bool
	// PerSlot is set if the volume name is different for each slot of the service.
	PerSlot bool
	Driver  bool // true if a volume driver or its options determine where the data is stored; see DriverKeepsData
	// Local is set if the volume's driver options refer to storage on the node itself: a host path or memory.
	Local    bool
	HostPath string // the path on the node that holds the data, if any; see VolumeHostPath
	// Homeless is the reason why the volume cannot have a home node (primary), regardless of its labels. It
	// is "" if the volume can have one.
	Homeless string
	Type     DataType
	Target   string // the path in the container
	// NeedsHome is set for a host path that gets a home node.
	NeedsHome bool
	// Folder is the ProjectFolder of project files.
	Folder string
}

// RunsOnHomeNode reports whether tasks with this mount must run on the volume's home node (primary), if the volume has one.
func (m VolumeMount) RunsOnHomeNode() bool {
	if m.Homeless != "" {
		return false
	}
	s, _ := ReadVolumeSettings(m.Labels)
	return !s.NoHome
}

// AllowsOverlap reports whether a task with this mount may start while the task that it replaces is still
// writing to the volume. vol is the stored volume, or nil. The mount's label applies until the stored volume
// has adopted that label.
func (m VolumeMount) AllowsOverlap(vol *Volume) bool {
	if vol != nil && vol.Declared[VolumeOverlapLabel] == m.Labels[VolumeOverlapLabel] {
		return vol.Settings().Overlap
	}
	s, _ := ReadVolumeSettings(m.Labels)
	return s.Overlap
}

// WrittenVolumes returns the names of the volumes that the task in a slot of a service mounts with write access.
func WrittenVolumes(serviceID string, spec *swarm.ServiceSpec, slot int) (names []string) {
	for _, m := range VolumeMounts(serviceID, spec, slot) {
		if !m.ReadOnly {
			names = append(names, m.Name)
		}
	}
	return names
}

// VolumeMounts returns the named volumes that the task in a slot of a service mounts.
func VolumeMounts(serviceID string, spec *swarm.ServiceSpec, slot int) (out []VolumeMount) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	for _, m := range c.Mounts {
		if m.Type != mount.TypeVolume || m.Source == "" {
			continue
		}
		v := VolumeMount{Source: m.Source, Name: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
		if strings.Contains(m.Source, "{{") {
			v.fill(serviceID, spec, slot)
		}
		if o := m.VolumeOptions; o != nil {
			v.Labels = o.Labels
			if d := o.DriverConfig; d != nil && DriverKeepsData(d.Name, d.Options) {
				v.setDriver(d)
			}
		}
		if Global(spec.Mode) && !v.Driver {
			v.Homeless = "the service is global"
		}
		out = append(out, v)
	}
	return out
}

// setDriver fills in the fields for a volume whose driver or driver options determine where its data is stored.
func (m *VolumeMount) setDriver(d *mount.Driver) {
	m.Driver, m.HostPath = true, VolumeHostPath(d.Name, d.Options)
	switch {
	case m.HostPath != "":
		m.Local, m.Homeless = true, "the volume's data is in "+m.HostPath+" on each node"
	case d.Options["type"] == "tmpfs":
		m.Local, m.Homeless = true, "the volume's data is in the memory of each node"
	default:
		m.Homeless = "the volume's driver determines where its data is stored"
	}
}

// fill resolves the template placeholders in the volume name for a slot. To find out whether the name depends
// on the slot, node or task, it also resolves the name for other made-up tasks and compares the results.
func (m *VolumeMount) fill(serviceID string, spec *swarm.ServiceSpec, slot int) {
	name := func(slot int, id string) string {
		t, n := &Task{Meta: Meta{ID: id}, ServiceID: serviceID, NodeID: id, Slot: slot}, &Node{}
		n.Description.Hostname, n.Description.Platform = id, swarm.Platform{Architecture: id, OS: id}
		x := placeholderExpander{values: PlaceholdersOf(spec, t, n), missing: "missingkey=error"}
		return x.text("", m.Source)
	}
	one, another := strings.Repeat("a", idLen), strings.Repeat("b", idLen)
	slot = max(slot, 1)
	filled := name(slot, one)
	m.PerSlot = filled != name(slot+1, one)
	switch {
	case filled == "" || filled != name(slot, another) || strings.Contains(m.Source, ".Node"):
		m.Homeless = "the volume's name depends on the node or the task"
	case m.PerSlot && Job(spec.Mode):
		m.Homeless = "the volume's name depends on the slot of a job"
	default:
		m.Name = filled
	}
}

// DriverKeepsData reports whether a volume's data is stored anywhere other than the container engine's own
// volume directory: on a network share, on a device, in a host directory, or by a volume plugin. The size
// option does not count, because it only sets a quota.
func DriverKeepsData(driver string, options map[string]string) bool {
	_, sized := options["size"]
	return driver != "" && driver != "local" || len(options) > 1 || len(options) == 1 && !sized
}

// IsShareOrMemory reports whether the engine's volume only says what to mount, such as an NFS export or a tmpfs. Such a
// volume has no data on its node, and the data does not depend on the volume's name.
func IsShareOrMemory(driver string, options map[string]string) bool {
	isLocal := driver == "" || driver == "local"
	return isLocal && options["type"] != "" && VolumeHostPath(driver, options) == ""
}

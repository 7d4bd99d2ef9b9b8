package api

import (
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// VolumeMount is a mount of a named volume in a service.
type VolumeMount struct {
	Source   string // as the spec has it
	Name     string // with its placeholders filled in
	Labels   map[string]string
	ReadOnly bool
	// PerSlot is set if each slot of the service has another name.
	PerSlot bool
	Driver  bool // see DriverKeepsData
	// Local is set if the options of its driver name storage of the node: HostPath, or memory.
	Local    bool
	HostPath string // see VolumeHostPath
	// Homeless is why the volume cannot have a home, whatever its labels say; "" if it can.
	Homeless string
}

// Follows reports whether tasks with this mount run at the volume's home, if it has one.
func (m VolumeMount) Follows() bool {
	if m.Homeless != "" {
		return false
	}
	s, _ := ReadVolumeSettings(m.Labels)
	return !s.NoHome
}

// AllowsOverlap reports whether a task with this mount may start while the task that it replaces still writes the
// volume. vol is the stored volume, or nil. The label of the mount counts until the volume has taken it over.
func (m VolumeMount) AllowsOverlap(vol *Volume) bool {
	if vol != nil && vol.SpecLabels[VolumeOverlapLabel] == m.Labels[VolumeOverlapLabel] {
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
		v := VolumeMount{Source: m.Source, Name: m.Source, ReadOnly: m.ReadOnly}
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

// setDriver describes a volume whose driver or options say where its data is.
func (m *VolumeMount) setDriver(d *mount.Driver) {
	m.Driver, m.HostPath = true, VolumeHostPath(d.Name, d.Options)
	switch {
	case m.HostPath != "":
		m.Local, m.Homeless = true, "its data is in "+m.HostPath+" on each node"
	case d.Options["type"] == "tmpfs":
		m.Local, m.Homeless = true, "its data is in the memory of each node"
	default:
		m.Homeless = "its driver says where its data is"
	}
}

// fill sets the name in a slot. What it depends on shows when it is filled in for other tasks.
func (m *VolumeMount) fill(serviceID string, spec *swarm.ServiceSpec, slot int) {
	name := func(slot int, id string) string {
		t, n := &Task{Meta: Meta{ID: id}, ServiceID: serviceID, NodeID: id, Slot: slot}, &Node{}
		n.Description.Hostname, n.Description.Platform = id, swarm.Platform{Architecture: id, OS: id}
		x := filler{values: PlaceholdersOf(spec, t, n), missing: "missingkey=error"}
		return x.text("", m.Source)
	}
	one, another := strings.Repeat("a", idLen), strings.Repeat("b", idLen)
	slot = max(slot, 1)
	filled := name(slot, one)
	m.PerSlot = filled != name(slot+1, one)
	switch {
	case filled == "" || filled != name(slot, another) || strings.Contains(m.Source, ".Node"):
		m.Homeless = "its name depends on the node or the task"
	case m.PerSlot && Job(spec.Mode):
		m.Homeless = "its name depends on the slot of a job"
	default:
		m.Name = filled
	}
}

// DriverKeepsData reports whether a volume is anything but a directory among the engine's own: a network
// share, a device, a directory of the host, or a plugin's. The option size only sets a quota.
func DriverKeepsData(driver string, options map[string]string) bool {
	_, sized := options["size"]
	return driver != "" && driver != "local" || len(options) > 1 || len(options) == 1 && !sized
}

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
				v.Driver, v.Homeless = true, "its driver says where its data is"
			}
		}
		if Global(spec.Mode) && !v.Driver {
			v.Homeless = "the service is global"
		}
		out = append(out, v)
	}
	return out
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

package api

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestVolumeMounts(t *testing.T) {
	driver := func(name string, options map[string]string) *mount.VolumeOptions {
		return &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: name, Options: options}}
	}
	for _, c := range []struct {
		source         string
		options        *mount.VolumeOptions
		mode           swarm.ServiceMode
		name, homeless string // the expected values for slot 3
		perSlot        bool
		refuses        bool
	}{
		{source: "data", name: "data"},
		{source: "data", name: "data", options: &mount.VolumeOptions{Labels: map[string]string{HomeLabel: "false"}}, refuses: true},
		{source: "data", name: "data", options: driver("local", map[string]string{"size": "1G"})},
		{source: "data", options: driver("local", map[string]string{"type": "nfs"}), homeless: "the volume's driver"},
		{source: "data", options: driver("", map[string]string{"size": "1G", "device": "/x"}), homeless: "the volume's driver"},
		{source: "data", options: driver("rexray", nil), homeless: "the volume's driver"},
		{source: "data", mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}, homeless: "global"},
		{source: "data", mode: swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}, homeless: "global"},
		{source: "data", name: "data", mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}},
		{source: "{{.Service.Name}}-data", name: "db-data"},
		{source: "data{{.Task.Slot}}", name: "data3", perSlot: true},
		{source: "data{{.Task.Slot}}", mode: swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}, homeless: "slot of a job"},
		{source: "{{.Task.ID}}", homeless: "the node or the task"},
		{source: "{{.Task.Name}}", homeless: "the node or the task"},
		{source: "{{.Node.Hostname}}", homeless: "the node or the task"},
		{source: "{{.Nonsense", homeless: "the node or the task"},
	} {
		spec := &swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "db"}, Mode: c.mode}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
			{Type: mount.TypeBind, Source: "/etc"}, {Type: mount.TypeVolume}, {Type: mount.TypeVolume, Source: c.source, VolumeOptions: c.options},
		}}
		all := VolumeMounts("id", spec, 3)
		if len(all) != 1 {
			t.Fatalf("%+v: %+v", c, all)
		}
		m := all[0]
		if m.Source != c.source || !strings.Contains(m.Homeless, c.homeless) || m.RunsOnHomeNode() != (c.homeless == "" && !c.refuses) ||
			c.homeless == "" && (m.Name != c.name || m.PerSlot != c.perSlot) {
			t.Errorf("%+v: %+v", c, m)
		}
	}
	if got := VolumeMounts("id", &swarm.ServiceSpec{}, 1); got != nil {
		t.Errorf("without a container: %+v", got)
	}
}

package specs

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func withVolume(source string, options *mount.VolumeOptions) *swarm.ServiceSpec {
	m := mount.Mount{Type: mount.TypeVolume, Source: source, Target: "/data", VolumeOptions: options}
	return &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{m}}}}
}

func withVolumeLabel(source, label, value string) *swarm.ServiceSpec {
	return withVolume(source, &mount.VolumeOptions{Labels: map[string]string{label: value}, DriverConfig: &mount.Driver{}})
}

func TestWhichVolumeLabelsReplaceTasks(t *testing.T) {
	for _, tt := range []struct {
		source, label, value string
		replaces             bool
	}{
		{"data", "shoal.trash", "14d", false},
		{"data", "shoal.copies", "2", false},
		{"data", "shoal.overlap", "true", false},
		{"data", "shoal.home", "true", false},
		{"data", "shoal.home", "false", true},
		{"data", "shoal.ha", "true", true},
		{"data", "shoal.backup.before", "sync", true},
		{"data", "com.example.team", "shop", true},
		{"", "shoal.trash", "14d", true},
	} {
		old, next := withVolume(tt.source, nil), withVolumeLabel(tt.source, tt.label, tt.value)
		if Same(InputsOf(old), InputsOf(next)) == tt.replaces || SameButVolumeSettings(old, next) == tt.replaces {
			t.Errorf("%s=%s on volume %q: want new tasks: %t", tt.label, tt.value, tt.source, tt.replaces)
		}
		if MountsOf(next)[0].VolumeOptions.Labels[tt.label] != tt.value {
			t.Errorf("the spec has lost the label %s", tt.label)
		}
	}
}

func TestKeepVolumeSettings(t *testing.T) {
	earlier := withVolumeLabel("data", "shoal.copies", "1")
	for source, want := range map[string]string{"data": "2", "other": "1"} {
		got := KeepVolumeSettings(*earlier, withVolumeLabel(source, "shoal.copies", "2"))
		if !Same(got, withVolumeLabel("data", "shoal.copies", want)) {
			t.Errorf("the present spec mounts %s: got %+v, want %s copies", source, MountsOf(&got)[0].VolumeOptions, want)
		}
	}
}

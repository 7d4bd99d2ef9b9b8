package docker

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestIDInContainer(t *testing.T) {
	const status = "Name:\tUid: 7\nUid:\t100999\t100999\t100999\t100999\n"
	for idMap, want := range map[string]string{"0 0 4294967295\n": "100999", "0 1000 1\n1 100000 65536\n": "1000", "0 100000 999\n": "", "": ""} {
		if got := idInContainer(status, "Uid:", idMap); got != want {
			t.Errorf("map %q: got %q, want %q", idMap, got, want)
		}
	}
}

func TestDebugImageCannotPoseAsTask(t *testing.T) {
	task := &container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{HostConfig: &container.HostConfig{}}}
	inherited := map[string]string{labelCluster: "cluster", labelTaskID: "task"}
	labels := debugConfig(task, api.DebugOptions{}, "name", inherited).Labels
	for label := range inherited {
		if value, isSet := labels[label]; !isSet || value != "" {
			t.Errorf("label %s is not cleared: %v", label, labels)
		}
	}
}

func TestPrivilegedDebugOnlyAddsCapabilities(t *testing.T) {
	limits := &container.HostConfig{CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges"}}
	task := &container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{HostConfig: limits}}
	got := debugHostConfig(task, api.DebugOptions{Privileged: true})
	if !slices.Contains(got.CapAdd, "ALL") || len(got.CapDrop) > 0 {
		t.Errorf("added %v, dropped %v", got.CapAdd, got.CapDrop)
	}
	if got.Privileged || !slices.Equal(got.SecurityOpt, limits.SecurityOpt) {
		t.Errorf("privileged: %v, security options: %v", got.Privileged, got.SecurityOpt)
	}
}

package console

import (
	"slices"
	"strings"
	"testing"
)

func TestInWords(t *testing.T) {
	got := readableDifferences([]string{
		"~ Labels.com.docker.stack.image: web:1 > web:2",
		"~ Mode.Replicated.Replicas: 3 > 4",
		"+ TaskTemplate.ContainerSpec.Env[1]: A=b: c > d",
		"~ TaskTemplate.ContainerSpec.Image: web:1@sha256:" + strings.Repeat("a", 64) + " > web:2@local+sha256:" + strings.Repeat("b", 64),
		"- TaskTemplate.ContainerSpec.Mounts[0].Source: data",
		"- TaskTemplate.ContainerSpec.Mounts[0].Target: /data",
		"- TaskTemplate.ContainerSpec.Mounts[0].Type: volume",
		"+ TaskTemplate.ContainerSpec.Mounts[1].Target: /b",
		"~ TaskTemplate.ContainerSpec.Mounts[2].ReadOnly: false > true",
	})
	want := []difference{
		{"Replicas", "3", "4"}, {"Env", "", "A=b: c > d"}, {"Image", "web:1", "web:2"}, {"Mounts", "data /data", ""}, {"Mounts", "", "/b"}, {"Mounts.ReadOnly", "false", "true"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

package compose

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

func TestFileField(t *testing.T) {
	for path, want := range map[string]string{
		"Labels.Team.Mode":                                "deploy.labels.Team.Mode",
		"Mode.ReplicatedJob.MaxConcurrent":                "deploy.replicas",
		"UpdateConfig.MaxFailureRatio":                    "deploy.update_config.max_failure_ratio",
		"EndpointSpec.Mode":                               "deploy.endpoint_mode",
		"EndpointSpec.Ports[1].PublishedPort":             "ports[1].published",
		"TaskTemplate.Networks[0].Target":                 "networks[0]",
		"TaskTemplate.LogDriver.Options.Args":             "logging.options.Args",
		"TaskTemplate.ContainerSpec.Labels.a":             "labels.a",
		"TaskTemplate.ContainerSpec.Args[2]":              "command[2]",
		"TaskTemplate.ContainerSpec.TTY":                  "tty",
		"TaskTemplate.ContainerSpec.DNSConfig.Options[0]": "dns_opt[0]",
		"TaskTemplate.ContainerSpec.Mounts[0].ReadOnly":   "volumes[0].read_only",
		"TaskTemplate.ContainerSpec.Secrets[0].File.Name": "secrets[0].target",
		"TaskTemplate.ContainerSpec.Configs[0].File.Mode": "configs[0].mode",
	} {
		if got := fileField(path); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestFileDifferences(t *testing.T) {
	spec := func(target string, limit swarm.Limit, env ...string) swarm.ServiceSpec {
		task := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Env: env}, Resources: &swarm.ResourceRequirements{Limits: &limit}}
		task.Networks = []swarm.NetworkAttachmentConfig{{Target: target, Aliases: []string{"web"}}}
		return swarm.ServiceSpec{TaskTemplate: task}
	}
	got := FileDifferences(
		spec("id1", swarm.Limit{NanoCPUs: 5e8, MemoryBytes: 1536 << 20}, "B=1", "C=2", "D=3"),
		spec("front", swarm.Limit{NanoCPUs: 2e9, MemoryBytes: 2 << 30}, "A=", "B=1", "C=x=y"),
		[]network.Summary{{Name: "back", ID: "id1"}},
	)
	want := []string{
		"~ deploy.resources.limits.cpus: 0.5 > 2", "~ deploy.resources.limits.memory: 1536M > 2G",
		`+ environment.A: ""`, "~ environment.C: 2 > x=y", "- environment.D: 3",
		"- networks.back: {aliases: [web]}", "+ networks.front: {aliases: [web]}",
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

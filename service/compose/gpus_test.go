package compose

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestGPUs checks that GPU requests in a stack file are converted to the equivalent GPU label on the service.
func TestGPUs(t *testing.T) {
	const devices = "deploy: {resources: {reservations: {devices: ["
	for name, test := range map[string]struct{ file, label, env string }{
		"number":             {devices + "{driver: nvidia, count: 2, capabilities: [gpu]}]}}}", "2", ""},
		"as a text":          {devices + "{count: '2', capabilities: [gpu]}]}}}", "2", ""},
		"all":                {devices + "{count: all, capabilities: [gpu]}]}}}", "all", ""},
		"no number":          {devices + "{capabilities: [gpu]}]}}}", "all", ""},
		"several":            {devices + "{count: 1, capabilities: [gpu, utility]}, {count: 2, capabilities: [utility, video]}]}}}", "3", "NVIDIA_DRIVER_CAPABILITIES=utility,video"},
		"own variable":       {devices + "{capabilities: [compute]}]}}}\n    environment: {NVIDIA_DRIVER_CAPABILITIES: all}", "all", "NVIDIA_DRIVER_CAPABILITIES=all"},
		"short form":         {"gpus: all", "all", ""},
		"long form":          {"gpus: [{count: 1}]", "1", ""},
		"label":              {"gpus: all\n    deploy: {labels: {shoal.gpus: '1'}}", "1", ""},
		"none":               {"deploy: {resources: {reservations: {devices: []}}}", "", ""},
		"by an old stack":    {"deploy: {resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]}}}", "", ""},
		"number by variable": {"gpus: [{count: $GPUS}]", "4", ""},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Name: "st", Files: []string{"-"}, Dir: t.TempDir(), Env: map[string]string{"GPUS": "4"}}
			in.Stdin = strings.NewReader("services:\n  web:\n    image: x\n    " + test.file + "\n")
			stack, project := loadStack(t, in)
			for range 2 { // The second iteration loads the output of "stack config".
				spec := stack.Services[0].Spec
				label, env := spec.Labels[api.GPUsLabel], strings.Join(spec.TaskTemplate.ContainerSpec.Env, " ")
				if label != test.label || env != test.env {
					t.Errorf("label %q, environment %q, want %q, %q", label, env, test.label, test.env)
				}
				text, err := project.YAML()
				if err != nil {
					t.Fatal(err)
				}
				in.Stdin = strings.NewReader(string(text))
				stack, project = loadStack(t, in)
			}
		})
	}
}

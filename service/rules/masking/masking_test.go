package masking

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// ownerOf sees the values of the stack with its name, and of the task with its name as ID.
type ownerOf string

func (o ownerOf) SeesValuesOf(labels map[string]string) bool {
	return labels[api.StackLabel] == string(o)
}

func (o ownerOf) SeesValuesOfTask(id string) bool { return id == string(o) }

func (o ownerOf) SeesDataOfConfig(config swarm.Annotations) bool {
	return o.SeesValuesOf(config.Labels)
}

func specWith(stack, value string) swarm.ServiceSpec {
	labels := map[string]string{api.StackLabel: stack, api.HTTPLabel: "example.com", "own": value}
	for _, name := range []string{api.BeforeLabel, api.PreStartLabel, api.HTTPLabel + ".auth", "traefik.http.middlewares.a.basicauth.users"} {
		labels[name] = value
	}
	volume := &mount.VolumeOptions{
		Labels:       map[string]string{api.BeforeBackupLabel: value},
		DriverConfig: &mount.Driver{Options: map[string]string{"o": value}},
	}
	return swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: stack + "_web", Labels: labels},
		TaskTemplate: swarm.TaskSpec{
			LogDriver: &swarm.Driver{Name: "splunk", Options: map[string]string{"token": value}},
			ContainerSpec: &swarm.ContainerSpec{
				Env: []string{"A=" + value, "B=secret://b", "C"}, Command: []string{value}, Args: []string{"run", value},
				Labels:      map[string]string{"own": value},
				Healthcheck: &container.HealthConfig{Test: []string{"CMD", "check", value}},
				Mounts:      []mount.Mount{{Target: "/data", VolumeOptions: volume}},
			},
		},
	}
}

func textOf(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestResponseMasksEachStackOnItsOwn(t *testing.T) {
	shop, blog := specWith("shop", "shop-value"), specWith("blog", "blog-value")
	response := map[string]any{
		"services": []api.ServiceWithReason{{Service: swarm.Service{Spec: blog, PreviousSpec: &shop}}},
		"tasks":    []any{&swarm.Task{ID: "shop", Spec: shop.TaskTemplate}, swarm.Task{ID: "blog", Spec: blog.TaskTemplate}},
		"volume":   api.VolumeStatus{Labels: map[string]string{api.StackLabel: "shop", api.AfterBackupLabel: "shop-value"}},
	}
	before := textOf(t, response)
	masked := textOf(t, Response(response, ownerOf("blog")))
	if strings.Contains(masked, "shop-value") || strings.Count(masked, "blog-value") != strings.Count(before, "blog-value") {
		t.Errorf("the owner of blog gets %s", masked)
	}
	if after := textOf(t, response); after != before {
		t.Errorf("the original has become %s", after)
	}
}

func TestMaskedSpecDoesNotDependOnValues(t *testing.T) {
	short := textOf(t, Response(specWith("shop", "1"), ownerOf("blog")))
	if long := textOf(t, Response(specWith("shop", "a much longer value"), ownerOf("blog"))); short != long {
		t.Errorf("the results differ:\n%s\n%s", short, long)
	}
	for _, visible := range []string{`"A=` + Mask, `"B=secret://b"`, `"C"`, "example.com", `"CMD"`, "splunk"} {
		if !strings.Contains(short, visible) {
			t.Errorf("%s is missing in %s", visible, short)
		}
	}
}

func TestAssumeUnchangedReplacesAllMasks(t *testing.T) {
	masked, _ := Response(specWith("shop", "deployed"), ownerOf("blog")).(swarm.ServiceSpec)
	wanted := specWith("shop", "wanted")
	if got := AssumeUnchanged(masked, wanted); !reflect.DeepEqual(got, wanted) || !IsInSpec(&masked) {
		t.Errorf("the result is %s", textOf(t, got))
	}
}

func TestWithheldLabelsAreMasked(t *testing.T) {
	const hash = "ann:$2y$05$secret"
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{api.HTTPLabel: "shop.test", api.HTTPLabel + ".auth": hash}}}
	if _, err := isolation.Isolate(&spec, []api.Allowance{api.AllowOutbound}, func(string) bool { return true }); err != nil {
		t.Fatal(err)
	}
	masked := spec
	masked.Labels = Labels(spec.Labels)
	allowed, _ := isolation.Allowed(masked.Labels)
	if record := masked.Labels[api.IsolationLabel]; strings.Contains(record, hash) || !strings.Contains(record, "shop.test") || len(allowed) != 1 {
		t.Errorf("a reader sees %s", record)
	}
	if got := AssumeUnchanged(masked, spec).Labels[api.IsolationLabel]; got != spec.Labels[api.IsolationLabel] {
		t.Errorf("a reader's plan would change the label from %s", got)
	}
}

func TestLabelsOfReadOnlyToolsStayVisible(t *testing.T) {
	for name, isHidden := range map[string]bool{
		"prometheus-job":     false,
		"metrics.port":       false,
		"prometheus.io/path": false,
		"metrics.token":      true,
		"traefik.http.middlewares.a.redirectScheme.scheme":               false,
		"traefik.http.middlewares.a.headers.customrequestheaders.X-Auth": true,
		"traefik.http.middlewares.compress.plugin.token":                 true,
	} {
		if HidesLabel(name) != isHidden {
			t.Errorf("label %s: want hidden %t", name, isHidden)
		}
	}
}

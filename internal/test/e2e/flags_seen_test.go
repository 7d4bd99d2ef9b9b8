package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// seen holds the inspected state of a service and of its only running container.
type seen struct {
	service swarm.Service
	id      string // container ID
	spec    any    // the stored service, as decoded JSON
	box     any    // the container, as decoded JSON
}

// see waits until the only task of a service runs with the current spec. If the "unlike" argument is set, the
// task's container ID must also differ from it. This is needed because a change of ports does not change the
// task's spec, and Docker Swarm replaces the task only after a delay.
func (c way) see(t *testing.T, name, unlike string) seen {
	t.Helper()
	var s seen
	// The timeout is longer because two Docker Engines start many containers at the same time in this test.
	testbed.Eventually(t, 4*patience, func() error {
		service, raw, err := c.api.ServiceInspectWithRaw(t.Context(), name, swarm.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		if u := service.UpdateStatus; u != nil && u.State != swarm.UpdateStateCompleted && u.State != swarm.UpdateStateRollbackCompleted {
			return fmt.Errorf("%s: %s is being updated: %s %s", c.name, name, u.State, u.Message)
		}
		tasks, err := c.api.TaskList(t.Context(), swarm.TaskListOptions{Filters: filters.NewArgs(
			filters.Arg("service", name), filters.Arg("desired-state", "running"), filters.Arg("desired-state", "complete"))})
		if err != nil {
			return err
		}
		if len(tasks) != 1 || tasks[0].Status.State != swarm.TaskStateRunning {
			return fmt.Errorf("%s: %s does not run: %s", c.name, name, statesOf(tasks))
		}
		if want, has := containerPart(service.Spec.TaskTemplate), containerPart(tasks[0].Spec); want != has {
			return fmt.Errorf("%s: %s runs %s, want %s", c.name, name, has, want)
		}
		if containerOf(tasks[0]) == unlike && unlike != "" {
			return fmt.Errorf("%s: %s has the container of before", c.name, name)
		}
		s.service, s.id = service, containerOf(tasks[0])
		return json.Unmarshal(raw, &s.spec)
	})
	in, raw, err := c.engine.ContainerInspectWithRaw(t.Context(), s.id, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(raw, &s.box); err != nil {
		t.Fatal(err)
	}
	s.id = in.ID
	return s
}

// containerPart returns the part of a task's spec that cannot change without a
// new container.
func containerPart(t swarm.TaskSpec) string {
	raw, err := json.Marshal([]any{t.ContainerSpec, t.Resources, t.LogDriver, t.ForceUpdate})
	if err != nil {
		panic(err) // Encoding cannot fail, because the value was decoded from JSON.
	}
	return string(raw)
}

func statesOf(tasks []swarm.Task) string {
	var all []string
	for _, t := range tasks {
		all = append(all, fmt.Sprintf("%s %q", t.Status.State, t.Status.Err))
	}
	return strings.Join(all, ", ")
}

// at fails the test unless a JSON value matches the rule. A rule consists of a path and the expected value,
// such as "A/B/0 = 1".
func at(t *testing.T, what string, in any, rule string) {
	t.Helper()
	if rule == "" {
		return
	}
	path, want, ok := strings.Cut(rule, " = ")
	if !ok {
		t.Fatalf("not a rule: %q", rule)
	}
	got, err := json.Marshal(lookup(in, strings.Split(path, "/")))
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s: %s is %s, want %s", what, path, got, want)
	}
}

func lookup(in any, path []string) any {
	for _, key := range path {
		switch v := in.(type) {
		case map[string]any:
			in = v[key]
		case []any:
			i, err := strconv.Atoi(key)
			if err != nil || i >= len(v) {
				return nil
			}
			in = v[i]
		default:
			return nil
		}
	}
	return in
}

// comparable returns the spec without the parts that differ between clusters.
func (s seen) comparable(name string) any {
	spec := maps.Clone(s.spec.(map[string]any)["Spec"].(map[string]any))
	if spec["Name"] != name {
		return "the name is " + fmt.Sprint(spec["Name"])
	}
	spec["Name"] = ""
	if template, ok := spec["TaskTemplate"].(map[string]any); ok {
		template = maps.Clone(template)
		container := maps.Clone(template["ContainerSpec"].(map[string]any))
		container["Env"] = inOrder(container["Env"])
		container["Secrets"], container["Configs"] = without(container["Secrets"], "SecretID"), without(container["Configs"], "ConfigID")
		template["Networks"] = without(template["Networks"], "Target")
		template["ContainerSpec"], spec["TaskTemplate"] = container, template
	}
	return spec
}

// without removes a key whose value differs between clusters, such as an ID, from each object in a list. It
// also sorts the list, because some lists are stored in ID order.
func without(list any, key string) []any {
	all, _ := list.([]any)
	var out []any
	for _, o := range all {
		o := maps.Clone(o.(map[string]any))
		delete(o, key)
		out = append(out, o)
	}
	slices.SortFunc(out, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return out
}

// attached reports whether a service uses networks, secrets or configs. Docker Swarm attaches these to a
// container differently than shoal does.
func (s seen) attached() bool {
	template := s.service.Spec.TaskTemplate
	return len(template.Networks)+len(template.ContainerSpec.Secrets)+len(template.ContainerSpec.Configs) > 0
}

// inOrder returns a list of strings in sorted order.
func inOrder(list any) []string {
	var out []string
	all, _ := list.([]any)
	for _, v := range all {
		out = append(out, fmt.Sprint(v))
	}
	slices.Sort(out)
	return out
}

// comparableBox returns the container's inspect data without the parts that differ between two containers of
// the same service. It also drops empty values, which Docker Engines represent differently.
func (s seen) comparableBox() any {
	box := s.box.(map[string]any)
	config, host := maps.Clone(box["Config"].(map[string]any)), maps.Clone(box["HostConfig"].(map[string]any))
	labels := map[string]any{}
	for k, v := range config["Labels"].(map[string]any) {
		switch {
		case strings.HasPrefix(k, "com.shoal."):
		case strings.HasPrefix(k, "com.docker.swarm."):
			labels[k] = "" // Clear the value because IDs and names differ between containers.
		default:
			labels[k] = v
		}
	}
	config["Labels"] = labels
	config["Env"] = inOrder(config["Env"]) // Sort the variables because a service update changes their order.
	// Docker Swarm passes the stop grace period when it stops a container. shoal sets the grace period when
	// it creates the container, so that the period applies to every stop.
	delete(config, "StopTimeout")
	if name := config["Hostname"].(string); regexp.MustCompile(`^[0-9a-f]{12}$`).MatchString(name) {
		delete(config, "Hostname")
	}
	if policy, _ := host["RestartPolicy"].(map[string]any); policy["Name"] == "no" || policy["Name"] == "" {
		delete(host, "RestartPolicy")
	}
	if fmt.Sprint(host["LogConfig"]) == "map[Config:map[max-file:3 max-size:20m] Type:json-file]" { // Docker Swarm has no default log rotation.
		host["LogConfig"] = map[string]any{"Type": "json-file", "Config": map[string]any{}}
	}
	if limits, ok := host["Ulimits"].([]any); ok {
		host["Ulimits"] = slices.DeleteFunc(slices.Clone(limits), isDefaultOpenFiles)
	}
	if mounts, ok := host["Mounts"].([]any); ok {
		host["Mounts"] = withoutPruneGuard(mounts)
	}
	if s.attached() {
		for _, ours := range []string{"Mounts", "NetworkMode", "Dns"} {
			delete(host, ours)
		}
	}
	maps.DeleteFunc(host, func(_ string, v any) bool {
		switch v := v.(type) {
		case map[string]any:
			return len(v) == 0
		case []any:
			return len(v) == 0
		}
		return v == nil
	})
	return map[string]any{"Config": config, "HostConfig": host}
}

// isDefaultOpenFiles reports whether a ulimit is shoal's default limit of open files, which Docker Swarm does not have.
func isDefaultOpenFiles(ulimit any) bool {
	limit, _ := ulimit.(map[string]any)
	hard, _ := limit["Hard"].(float64)
	return limit["Name"] == "nofile" && limit["Soft"] == min(hard, 524288)
}

// withoutPruneGuard returns the mounts without the extra driver option that shoal sets when it creates a
// volume with a home node. docs/reference/compatibility.md explains that option.
func withoutPruneGuard(mounts []any) []any {
	guard := map[string]any{"Name": "local", "Options": map[string]any{"size": "0"}}
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		mount := maps.Clone(m.(map[string]any))
		if options, _ := mount["VolumeOptions"].(map[string]any); cmp.Equal(options["DriverConfig"], guard) {
			options = maps.Clone(options)
			options["DriverConfig"] = map[string]any{}
			mount["VolumeOptions"] = options
			mounts[i] = mount
		}
	}
	return mounts
}

// same fails the test unless the service and its container are the same in all
// clusters.
func same(t *testing.T, all []way, got []seen, name string) {
	t.Helper()
	swarm := len(all) - 1
	for i := range all[:swarm] {
		if diff := cmp.Diff(got[swarm].comparable(name), got[i].comparable(name+suffix(all[i]))); diff != "" {
			t.Errorf("%s: the spec is not the one of Docker Swarm (-):\n%s", all[i].name, diff)
		}
		if diff := cmp.Diff(got[swarm].comparableBox(), got[i].comparableBox()); diff != "" {
			t.Errorf("%s: the container is not the one of Docker Swarm (-):\n%s", all[i].name, diff)
		}
	}
}

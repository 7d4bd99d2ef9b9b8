package compose

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// applyDifference returns the running spec with each field changed that differs between two conversions of the service.
// Variables and labels are fields of their own. Any other list is one field.
func applyDifference(was, next, running swarm.ServiceSpec) (merged swarm.ServiceSpec, err error) {
	var trees [3]any
	for i, spec := range []swarm.ServiceSpec{was, next, running} {
		if err := recode(spec, &trees[i]); err != nil {
			return merged, fmt.Errorf("read the spec of service %s: %w", running.Name, err)
		}
	}
	if err := recode(mergeTrees(trees[0], trees[1], trees[2]), &merged); err != nil {
		return merged, fmt.Errorf("change the spec of service %s: %w", running.Name, err)
	}
	envOf := func(spec swarm.ServiceSpec) []string { return spec.TaskTemplate.ContainerSpec.Env }
	merged.TaskTemplate.ContainerSpec.Env = mergeEnv(envOf(was), envOf(next), envOf(running))
	return merged, nil
}

// recode converts a value through JSON, without rounding large numbers.
func recode(from, to any) error {
	raw, err := json.Marshal(from)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	return decoder.Decode(to)
}

// mergeTrees is applyDifference for decoded JSON. A missing value is nil.
func mergeTrees(was, next, running any) any {
	if reflect.DeepEqual(was, next) {
		return running
	}
	before, wasObject := was.(map[string]any)
	after, isObject := next.(map[string]any)
	if !wasObject && !isObject {
		return next
	}
	current, _ := running.(map[string]any)
	merged := map[string]any{}
	maps.Copy(merged, current)
	for _, key := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		merged[key] = mergeTrees(before[key], after[key], current[key])
		if merged[key] == nil {
			delete(merged, key)
		}
	}
	if len(merged) == 0 && !isObject {
		return nil
	}
	return merged
}

// mergeEnv is applyDifference for a list of NAME=VALUE.
func mergeEnv(was, next, running []string) []string {
	nameOf := func(entry string) string {
		name, _, _ := strings.Cut(entry, "=")
		return name
	}
	if slices.Equal(was, running) {
		return next
	}
	merged := slices.Clone(running)
	for _, entry := range next {
		i := slices.IndexFunc(merged, func(had string) bool { return nameOf(had) == nameOf(entry) })
		switch {
		case slices.Contains(was, entry):
		case i >= 0:
			merged[i] = entry
		default:
			merged = append(merged, entry)
		}
	}
	return slices.DeleteFunc(merged, func(entry string) bool {
		sameName := func(other string) bool { return nameOf(other) == nameOf(entry) }
		return slices.ContainsFunc(was, sameName) && !slices.ContainsFunc(next, sameName)
	})
}

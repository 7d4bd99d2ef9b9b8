package control

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// CheckFilters rejects unknown filters.
func CheckFilters(f filters.Args, known ...string) error {
	ok := make(map[string]bool, len(known))
	for _, k := range known {
		ok[k] = true
	}
	for _, k := range f.Keys() {
		if !ok[k] {
			// filters that start with "_" are internal and not shown to users
			shown := slices.DeleteFunc(slices.Sorted(slices.Values(known)), func(k string) bool { return strings.HasPrefix(k, "_") })
			return Invalid("invalid filter '%s': the filter must be %s", k, api.OrList(shown...))
		}
	}
	return nil
}

// AnyValue reports whether one of a filter's values matches. A filter without values
// matches everything.
func AnyValue(f filters.Args, key string, fits func(value string) bool) bool {
	values := f.Get(key)
	if len(values) == 0 {
		return true
	}
	for _, v := range values {
		if fits(v) {
			return true
		}
	}
	return false
}

// AnyPrefix reports whether s begins with one of a filter's values, as Swarm matches names
// and IDs.
func AnyPrefix(f filters.Args, key, s string) bool {
	return AnyValue(f, key, func(v string) bool { return strings.HasPrefix(s, v) })
}

// AllLabels reports whether labels match all of a filter's values, each "key" or
// "key=value".
func AllLabels(f filters.Args, key string, labels map[string]string) bool {
	for _, want := range f.Get(key) {
		name, value, valued := strings.Cut(want, "=")
		got, ok := labels[name]
		if !ok || valued && got != value {
			return false
		}
	}
	return true
}

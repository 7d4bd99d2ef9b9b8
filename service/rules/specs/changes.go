package specs

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Changes returns human-readable descriptions of how the tasks of two service specs differ. The only values
// that it includes are image names, because other values may be secret.
func Changes(old, now *swarm.ServiceSpec) []string {
	var out []string
	a, b := withoutVolumeSettings(*old).TaskTemplate, withoutVolumeSettings(*now).TaskTemplate
	x, y := a.ContainerSpec, b.ContainerSpec
	if x == nil || y == nil {
		return nil
	}
	if x.Image != y.Image {
		out = append(out, "image "+x.Image+" -> "+y.Image)
	}
	out = append(out, EnvChanges(x.Env, y.Env)...)
	out = append(out, differingFields(*x, *y, sameExceptEmpty, "Image", "Env")...)
	if sameExceptEmpty(x.Mounts, y.Mounts) && !sameExceptEmpty(MountsOf(old), MountsOf(now)) {
		out = append(out, "volume settings")
	}
	out = append(out, differingFields(a, b, sameExceptEmpty, "ContainerSpec", "ForceUpdate")...)
	out = append(out, NameChanges("label ", replacingLabels(old.Labels), replacingLabels(now.Labels))...)
	if !Same(api.TaskPortsOf(old), api.TaskPortsOf(now)) {
		out = append(out, "published ports")
	}
	if a.ForceUpdate != b.ForceUpdate {
		out = append(out, "restarted")
	}
	return out
}

// replacingLabels returns the service labels whose changes take effect only when the tasks are replaced.
func replacingLabels(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	maps.DeleteFunc(out, func(label, _ string) bool { return api.EffectOf("Labels."+label) != api.Replaced })
	return out
}

// EnvChanges lists the names of the environment variables that were added, removed or changed.
func EnvChanges(old, now []string) (out []string) {
	read := func(env []string) map[string]string {
		m := map[string]string{}
		for _, e := range env {
			name, value, _ := strings.Cut(e, "=")
			m[name] = value
		}
		return m
	}
	a, b := read(old), read(now)
	for name, value := range b {
		if was, ok := a[name]; !ok {
			out = append(out, "+env "+name)
		} else if was != value {
			out = append(out, "env "+name)
		}
	}
	for name := range a {
		if _, ok := b[name]; !ok {
			out = append(out, "-env "+name)
		}
	}
	slices.SortFunc(out, func(a, b string) int {
		return strings.Compare(strings.TrimLeft(a, "+-"), strings.TrimLeft(b, "+-"))
	})
	return out
}

// FieldChanges names the fields of a struct that differ. It uses reflection, so that
// fields of newer Docker versions are included.
func FieldChanges(old, now any, but ...string) (out []string) {
	return differingFields(old, now, Same, but...)
}

// sameExceptEmpty is like Same, but ignores empty objects and lists. Some clients send them in a task template, while
// other clients and promotions omit them.
func sameExceptEmpty(a, b any) bool {
	x, errX := treeOf(a)
	y, errY := treeOf(b)
	return errX == nil && errY == nil && reflect.DeepEqual(x, y)
}

func differingFields(old, now any, same func(a, b any) bool, but ...string) (out []string) {
	a, b := reflect.ValueOf(old), reflect.ValueOf(now)
	for i := range a.NumField() {
		f := a.Type().Field(i)
		if f.IsExported() && !slices.Contains(but, f.Name) && !same(a.Field(i).Interface(), b.Field(i).Interface()) {
			out = append(out, Words(f.Name))
		}
	}
	return out
}

// Words converts a Go field name to lower-case words, for example StopGracePeriod to "stop grace period".
func Words(name string) string {
	var b strings.Builder
	runes := []rune(name)
	for i, r := range runes {
		if i > 0 && unicode.IsUpper(r) && (unicode.IsLower(runes[i-1]) || i+1 < len(runes) && unicode.IsLower(runes[i+1])) {
			b.WriteByte(' ')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// NameChanges lists the keys of a map that were added, removed or changed. It skips the keys in shown, whose
// values are displayed elsewhere.
func NameChanges(what string, was, is map[string]string, shown ...string) []string {
	all := maps.Clone(is)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, was)
	var out []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, had := was[name]
		now, has := is[name]
		switch {
		case slices.Contains(shown, name) || had && has && old == now:
		case !had:
			out = append(out, "+"+what+name)
		case !has:
			out = append(out, "-"+what+name)
		default:
			out = append(out, what+name)
		}
	}
	return out
}

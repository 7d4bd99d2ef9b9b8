package control

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/quota"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// The audit log is read by people who may not be allowed to see the cluster's secrets, and it is forwarded to
// other systems. It therefore shows only the values that api.ServiceFields and api.KnownSettings mark as
// safe. For all other fields it shows only the name.

// fact is a named value that is safe to show in the audit log.
type fact struct{ name, value string }

// shownLabels returns the service labels whose values are safe to show in the audit log. Labels that require
// a privilege come first.
var shownLabels = sync.OnceValue(func() []string {
	var privileged, others []string
	for _, s := range api.KnownSettings {
		switch {
		case s.Log != api.LogValue:
		case s.Needs != nil:
			privileged = append(privileged, s.Label)
		default:
			others = append(others, s.Label)
		}
	}
	return append(privileged, others...)
})

// shownClusterLabels lists the cluster labels whose values are safe to show in the audit log.
var shownClusterLabels = []string{allowPrivileged, TraefikLabels, api.VolumeHomesLabel, api.MaintenanceWindowLabel}

func serviceFacts(s *swarm.ServiceSpec) []fact {
	image := ""
	if c := s.TaskTemplate.ContainerSpec; c != nil {
		image = c.Image
	}
	out := []fact{{"image", image}}
	switch m := s.Mode; {
	case m.Global != nil:
		out = append(out, fact{"mode", "global"}, fact{"replicas", ""})
	case m.GlobalJob != nil:
		out = append(out, fact{"mode", "global job"}, fact{"replicas", ""})
	case m.ReplicatedJob != nil:
		total, concurrent := api.JobSize(m)
		out = append(out, fact{"mode", "replicated job"}, fact{"replicas", fmt.Sprintf("%d, %d at once", total, concurrent)})
	case m.Replicated != nil:
		out = append(out, fact{"mode", "replicated"}, fact{"replicas", fmt.Sprint(api.Replicas(m))})
	default:
		out = append(out, fact{"mode", ""}, fact{"replicas", ""})
	}
	var ports []string
	for _, p := range api.PortRuns(api.PortsOf(s), nil) {
		ports = append(ports, fmt.Sprintf("%s:%s", p.PublishedRange(), p.TargetRange()))
	}
	return append(out, fact{"published ports", strings.Join(ports, " ")})
}

func quotaFacts(q *api.Quota) []fact {
	of := func(name string, n int64, text func(int64) string) fact {
		if n == 0 {
			return fact{name, ""}
		}
		return fact{name, text(n)}
	}
	return []fact{
		of("CPUs", q.NanoCPUs, quota.CPUs),
		of("memory", q.MemoryBytes, quota.Memory),
		of("tasks", int64(q.Tasks), func(n int64) string { return fmt.Sprint(n) }),
		{"ports", api.PortRanges(q.Ports)},
	}
}

// labelChanges lists the changes, with values, of the labels that are named in shown.
func labelChanges(was, is map[string]string, shown []string) (out []string) {
	for _, l := range shown {
		if was[l] != is[l] {
			out = append(out, factChange("label "+l, was[l], is[l]))
		}
	}
	return out
}

// factChanges lists, for the audit log, the values that differ between two lists of named values (facts).
// Both lists must have the same names in the same order.
func factChanges(was, is []fact) []string {
	var out []string
	for i, now := range is {
		if old := was[i].value; old != now.value {
			out = append(out, factChange(now.name, old, now.value))
		}
	}
	return out
}

func factChange(name, was, is string) string {
	if was == "" {
		return name + ": " + is
	}
	return name + ": " + was + " → " + cmp.Or(is, "none")
}

func serviceChanges(was, is *api.Service) []string {
	a, b, shown := &was.Spec, &is.Spec, shownLabels()
	out := append(factChanges(serviceFacts(a), serviceFacts(b)), labelChanges(a.Labels, b.Labels, shown)...)
	if was.ID == "" {
		return out // The service was just created, so there is no need to list its other fields as changed.
	}
	x, y, task := a.TaskTemplate.ContainerSpec, b.TaskTemplate.ContainerSpec, api.ServiceFields["TaskTemplate"].Fields
	if x != nil && y != nil {
		out = append(out, specs.EnvChanges(x.Env, y.Env)...)
		out = append(out, specs.NameChanges("container label ", x.Labels, y.Labels)...)
		out = append(out, namedChanges(task["ContainerSpec"].Fields, *x, *y)...)
	}
	out = append(out, specs.NameChanges("label ", a.Labels, b.Labels, shown...)...)
	out = append(out, namedChanges(task, a.TaskTemplate, b.TaskTemplate)...)
	out = append(out, namedChanges(api.ServiceFields, *a, *b)...)
	if hasNewAuths(was, is) {
		out = append(out, "registry credentials")
	}
	if a.TaskTemplate.ForceUpdate != b.TaskTemplate.ForceUpdate {
		out = append(out, "restarted")
	}
	if was.JobStatus != nil && is.JobStatus != nil && was.JobStatus.JobIteration.Index != is.JobStatus.JobIteration.Index {
		out = append(out, "started")
	}
	if i, j := serviceFacts(a), serviceFacts(b); i[len(i)-1] == j[len(j)-1] && !specs.Same(a.EndpointSpec, b.EndpointSpec) {
		out = append(out, "endpoint") // The endpoint has changed in something other than its port numbers.
	}
	return out
}

// namedChanges returns the names of the changed fields whose values must not appear in the audit log.
func namedChanges(fields api.Fields, was, is any) []string {
	said := []string{"Annotations"} // Annotations is an embedded struct, so it is not reported under its own name.
	for name, f := range fields {
		if f.Log != api.LogName {
			said = append(said, name)
		}
	}
	return specs.FieldChanges(was, is, said...)
}

func nodeChanges(was, is *api.Node) []string {
	facts := func(n *api.Node) []fact {
		return []fact{{"role", string(n.Spec.Role)}, {"availability", string(n.Spec.Availability)}}
	}
	a, b, shown := was.Spec.Labels, is.Spec.Labels, api.NodeSettingLabels()
	return slices.Concat(factChanges(facts(was), facts(is)), labelChanges(a, b, shown), specs.NameChanges("label ", a, b, shown...))
}

// joinTokenChanges lists the additional join tokens that were created or removed.
func joinTokenChanges(was, is []api.JoinToken) (out []string) {
	has := func(all []api.JoinToken, id string) bool {
		return slices.ContainsFunc(all, func(t api.JoinToken) bool { return t.ID == id })
	}
	for _, t := range was {
		if !has(is, t.ID) {
			out = append(out, "join token "+t.ID+" removed")
		}
	}
	for _, t := range is {
		if has(was, t.ID) {
			continue
		}
		until := "that does not expire"
		if !t.Expires.IsZero() {
			until = "until " + t.Expires.Format(time.RFC3339)
		}
		text := fmt.Sprintf("join token %s for %ss %s", t.ID, t.Role, until)
		if len(t.Labels) > 0 {
			text += " with labels " + strings.Join(slices.Sorted(maps.Keys(t.Labels)), " ")
		}
		out = append(out, text)
	}
	return out
}

func clusterChanges(was, is *api.Cluster) []string {
	out := labelChanges(was.Spec.Labels, is.Spec.Labels, shownClusterLabels)
	out = append(out, specs.NameChanges("label ", was.Spec.Labels, is.Spec.Labels, shownClusterLabels...)...)
	out = append(out, specs.FieldChanges(was.Spec, is.Spec, "Annotations")...)
	out = append(out, joinTokenChanges(was.ExtraTokens, is.ExtraTokens)...)
	for _, c := range []struct {
		what    string
		changed bool
	}{
		{"join token of workers", was.JoinTokens.Worker != is.JoinTokens.Worker},
		{"join token of managers", was.JoinTokens.Manager != is.JoinTokens.Manager},
		{"unlock key", was.Lock.Key != is.Lock.Key || was.Lock.Pending != is.Lock.Pending},
		{"root certificate", (was.RootCA.Rotation == nil) != (is.RootCA.Rotation == nil)},
		{"default for IPv6", was.IPv6Pool.IsValid() != is.IPv6Pool.IsValid()},
		{"keys of encrypted networks", !was.WireGuardFrom.Equal(is.WireGuardFrom)},
	} {
		if c.changed {
			out = append(out, c.what)
		}
	}
	return out
}

// plainChanges lists the fields that differ between two structs, with their old and new values.
func plainChanges(was, is any, but ...string) []string {
	a, b := reflect.ValueOf(was), reflect.ValueOf(is)
	facts := func(v reflect.Value) (out []fact) {
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if !f.IsExported() || slices.Contains(but, f.Name) {
				continue
			}
			value := ""
			if !v.Field(i).IsZero() {
				raw, err := json.Marshal(v.Field(i).Interface())
				if err != nil {
					raw = []byte("changed")
				}
				value = strings.Trim(string(raw), `"`)
			}
			out = append(out, fact{specs.Words(f.Name), value})
		}
		return out
	}
	return factChanges(facts(a), facts(b))
}

// hasNewAuths reports whether a service received new or changed registry credentials. Removed credentials are
// ignored, because a service can lose credentials without a user requesting that.
func hasNewAuths(was, is *api.Service) bool {
	had := was.RegistryAuths
	for host, auth := range is.RegistryAuths {
		if had[host] != auth {
			return true
		}
	}
	return false
}

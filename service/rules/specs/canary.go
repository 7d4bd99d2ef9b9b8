package specs

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// CanaryName returns the name of the canary that "service update --canary" creates as a copy of a service.
func CanaryName(service string) string { return service + "-canary" }

// ForCanary returns a copy of a spec without the parts of its workload that only one service can have: its exposure and
// its network aliases. The copy is marked as such.
func ForCanary(stable swarm.ServiceSpec) swarm.ServiceSpec {
	tasks := WorkloadOf(&stable).Tasks
	tasks.Template = withoutAliases(tasks.Template)
	canary := Workload{Tasks: tasks}.ApplyTo(stable)
	canary.Labels[api.CanaryCopyLabel] = "true"
	return canary
}

// Promote returns the spec of a stable service with the changes that its canary has made to base, the tasks that the
// stable service had when the canary was created. It also names the settings that both have changed to different values.
func Promote(base Tasks, stable, canary *swarm.ServiceSpec) (next swarm.ServiceSpec, conflicts []string, err error) {
	w := WorkloadOf(stable)
	versions := []Tasks{base, WorkloadOf(canary).Tasks, w.Tasks}
	for i := range versions {
		// Aliases and restarts belong to one service, so a difference between two services is not a change.
		versions[i].Template = withoutAliases(versions[i].Template)
		versions[i].Template.ForceUpdate = stable.TaskTemplate.ForceUpdate
	}
	base, ours, theirs := versions[0], versions[1], versions[2]
	if canary.Labels[api.CanaryCopyLabel] == "" {
		base = withoutOmitted(base, ours)
	}
	w.Tasks.Template, conflicts, err = Merge(&base.Template, &ours.Template, &theirs.Template)
	if err != nil {
		return next, nil, err
	}
	labels, labelConflicts := mergeLabels(base.Labels, ours.Labels, theirs.Labels)
	w.Tasks.Labels = labels
	for i := range w.Tasks.Template.Networks {
		network := &w.Tasks.Template.Networks[i]
		network.Aliases = promotedAliases(network.Target, stable, canary)
	}
	return w.ApplyTo(*stable), append(conflicts, labelConflicts...), nil
}

// withoutOmitted returns the base of a promotion without the networks and labels that a separately written canary does
// not mention. The canary has not removed them, so the stable service keeps them.
func withoutOmitted(base, canary Tasks) Tasks {
	base.Template.Networks = slices.DeleteFunc(slices.Clone(base.Template.Networks), func(a swarm.NetworkAttachmentConfig) bool {
		return !slices.ContainsFunc(canary.Template.Networks, func(b swarm.NetworkAttachmentConfig) bool { return a.Target == b.Target })
	})
	base.Labels = maps.Clone(base.Labels)
	hasOwnCommand := canary.Labels[api.BeforeLabel] != ""
	maps.DeleteFunc(base.Labels, func(label, _ string) bool {
		// The canary's pre-deploy command has run without the options of the service's command.
		if hasOwnCommand && (label == api.BeforeEntrypointLabel || label == api.BeforeTimeoutLabel) {
			return false
		}
		_, isSet := canary.Labels[label]
		return !isSet && !DependsOnTemplate(label)
	})
	return base
}

// DependsOnTemplate reports whether a label works only with the task template that it was written for. Lifecycle hooks
// may need its image, and the list of project files names its secrets.
func DependsOnTemplate(label string) bool {
	return slices.Contains([]string{api.PreStartLabel, api.PostStartLabel, api.PreStopLabel, api.ProjectFilesLabel}, label)
}

// mergeLabels is Merge for labels.
func mergeLabels(base, ours, theirs map[string]string) (merged map[string]string, conflicts []string) {
	merged = maps.Clone(theirs)
	for _, label := range unionOf(slices.Sorted(maps.Keys(ours)), slices.Sorted(maps.Keys(base))) {
		value, isSet := ours[label]
		switch {
		case sameLabel(base, ours, label), sameLabel(ours, theirs, label):
		case !sameLabel(base, theirs, label):
			conflicts = append(conflicts, "label "+label)
		case isSet:
			merged[label] = value
		default:
			delete(merged, label)
		}
	}
	return merged, conflicts
}

func sameLabel(a, b map[string]string, label string) bool {
	x, inA := a[label]
	y, inB := b[label]
	return inA == inB && x == y
}

func withoutAliases(t swarm.TaskSpec) swarm.TaskSpec {
	t.Networks = slices.Clone(t.Networks)
	for i := range t.Networks {
		t.Networks[i].Aliases = nil
	}
	return t
}

// promotedAliases returns the aliases that a stable service has on a network after a promotion. It keeps its own. On a
// network that is new to the service, it gets those of the canary, with its own name in place of the canary's.
func promotedAliases(network string, stable, canary *swarm.ServiceSpec) []string {
	isNetwork := func(a swarm.NetworkAttachmentConfig) bool { return a.Target == network }
	if i := slices.IndexFunc(stable.TaskTemplate.Networks, isNetwork); i >= 0 {
		return stable.TaskTemplate.Networks[i].Aliases
	}
	var aliases []string
	if i := slices.IndexFunc(canary.TaskTemplate.Networks, isNetwork); i >= 0 {
		aliases = slices.Clone(canary.TaskTemplate.Networks[i].Aliases)
	}
	if i := slices.Index(aliases, nameInStack(canary)); i >= 0 {
		aliases[i] = nameInStack(stable)
	}
	return unionOf(aliases)
}

// nameInStack returns the name that a service has in its stack file. Deployments add it as an alias on each network.
func nameInStack(spec *swarm.ServiceSpec) string {
	return strings.TrimPrefix(spec.Name, spec.Labels[api.StackLabel]+"_")
}

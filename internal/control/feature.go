package control

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// LabelsKnown returns an error if a service or the cluster gets a label that some node does not know.
func LabelsKnown(v *store.View, labels, old map[string]string) error {
	given := maps.Clone(labels)
	maps.DeleteFunc(given, func(name, value string) bool { return old[name] == value })
	if api.UnknownLabel(given, nil) == nil { // all releases know them
		return nil
	}
	for n := range v.Nodes.All() {
		l := api.UnknownLabel(given, n.Features)
		name := NodeName(v, n.ID)
		switch {
		case l == nil:
		case n.Status.State == swarm.NodeStateUnknown && len(n.Features) == 0:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"label %s: node %s has just joined and not reported yet whether it knows it: try again once it is ready", l.Label, name))
		default:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"label %s: node %s runs an older version of shoal, which would %s: upgrade it first, or remove it if it is gone: shoal node rm %[2]s", l.Label, name, l.Older))
		}
	}
	return nil
}

// Without returns a node whose daemon lacks a feature; nil if there is none. A worker that has just joined,
// and not said yet what it knows, does not count.
func Without(v *store.View, f api.Feature) *api.Node {
	for n := range v.Nodes.All() {
		if !slices.Contains(n.Features, f) && (len(n.Features) > 0 || n.Role == swarm.NodeRoleManager && v.Nodes.Len() > 1) {
			return n
		}
	}
	return nil
}

// ManagerWithout is like Without, for what only managers have to know. It includes nodes that are being promoted.
func ManagerWithout(v *store.View, f api.Feature) *api.Node {
	for n := range v.Nodes.All() {
		manager := n.Role == swarm.NodeRoleManager || n.Spec.Role == swarm.NodeRoleManager
		if manager && !slices.Contains(n.Features, f) && v.Nodes.Len() > 1 {
			return n
		}
	}
	return nil
}

// newStackObjects names objects of the swarm that a manager without api.FeatureStacks cannot read; "" if there are none.
func newStackObjects(v *store.View) string {
	switch {
	case v.StackPreviews.Len() > 0:
		return "previews of stacks"
	case v.GitStacks.Len() > 0:
		return "stacks that follow a repository"
	case v.Hooks.Len() > 0:
		return "hooks"
	}
	return ""
}

// LabelsKnownTo returns an error if a service or the cluster has a label that a machine with these
// features does not know: if it led, it would not tell nodes what the label asks for. remedy says who
// it is, and what to do.
func LabelsKnownTo(v *store.View, features []api.Feature, remedy string) error {
	if c := v.Cluster(); c != nil {
		if l := api.UnknownLabel(c.Spec.Labels, features); l != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("the swarm has a label %s, which %s", l.Label, remedy))
		}
	}
	if !slices.Contains(features, api.FeatureVolumes) && hasHomes(v) {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has volumes with a home, a feature which " + remedy)
	}
	if !slices.Contains(features, api.FeatureDataSafety) && hasSeveralSchedules(v) {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has a volume with several backup schedules, a feature which " + remedy)
	}
	if !slices.Contains(features, api.FeatureAlerts) && v.Receivers.Len() > 0 {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has receivers of alerts, a feature which " + remedy)
	}
	if what := dataSafetySetting(v); what != "" && !slices.Contains(features, api.FeatureDataSafety) {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has " + what + ", a feature which " + remedy)
	}
	if c := v.Cluster(); c != nil && !slices.Contains(features, api.FeatureJoinTokens) &&
		slices.ContainsFunc(c.ExtraTokens, func(t api.JoinToken) bool { return !t.Expired(time.Now()) }) {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has additional join tokens, a feature which " + remedy)
	}
	if what := newStackObjects(v); what != "" && !slices.Contains(features, api.FeatureStacks) {
		return errdefs.ErrFailedPrecondition.WithMessage("the swarm has " + what + ", a feature which " + remedy)
	}
	for n := range v.Nodes.All() {
		if n.Stays() && !slices.Contains(features, api.FeatureLabels) {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("node %s has a label %s, which %s", NodeName(v, n.ID), api.StayLabel, remedy))
		}
	}
	for s := range v.Services.All() {
		if l := api.UnknownLabel(s.Spec.Labels, features); l != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s has a label %s, which %s", s.Spec.Name, l.Label, remedy))
		}
	}
	return nil
}

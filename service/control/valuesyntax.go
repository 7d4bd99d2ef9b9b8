package control

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// ValuesKnown returns an error if a label is set to a value, such as 7d or off, that a node with an older
// release would misread. The parameter old holds the labels before the change, and a value that stays the
// same is allowed.
func ValuesKnown(v *store.View, values []api.NewerValue, old map[string]string) error {
	for _, newer := range values {
		if old[newer.Label] == newer.Value {
			continue
		}
		if n := Without(v, api.FeatureValueSyntax); n != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"label %s=%s: node %s runs an older version of shoal, which does not understand this value: "+
					"write %q instead, or upgrade the node first",
				newer.Label, newer.Value, NodeName(v, n.ID), newer.Portable))
		}
	}
	return nil
}

// valuesKnownTo returns an error if a label has a value that a machine with only the given features would
// misread. LabelsKnownTo calls it.
func valuesKnownTo(v *store.View, features []api.Feature, remedy string) error {
	if slices.Contains(features, api.FeatureValueSyntax) {
		return nil
	}
	var first error
	check := func(owner string, values []api.NewerValue) {
		if first == nil && len(values) > 0 {
			first = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"%s has the label %s=%s instead of %q, a syntax which %s", owner, values[0].Label, values[0].Value, values[0].Portable, remedy))
		}
	}
	if c := v.Cluster(); c != nil {
		check("the swarm", api.NewerClusterValues(c.Spec.Labels))
		for _, token := range c.ExtraTokens {
			check("a join token", api.NewerNodeValues(token.Labels))
		}
	}
	for n := range v.Nodes.All() {
		check("node "+NodeName(v, n.ID), api.NewerNodeValues(n.Spec.Labels))
	}
	for volume := range v.Volumes.All() {
		check("volume "+volume.Name, api.NewerVolumeValues(volume.Labels))
	}
	for s := range v.Services.All() {
		check("service "+s.Spec.Name, api.NewerServiceValues(s.Spec.Labels))
		for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
			check("volume "+m.Source, api.NewerVolumeValues(m.Labels))
		}
	}
	return first
}

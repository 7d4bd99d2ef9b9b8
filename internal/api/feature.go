package api

import "slices"

// Feature is something that not every daemon of a cluster can do. Nodes report theirs.
type Feature string

const (
	// FeatureWake: the node holds connections to services without tasks until there is one.
	// Some kernels cannot.
	FeatureWake Feature = "wake"
	// FeatureLabels: the daemon knows newLabels. Those of release 51ccca4 do not.
	FeatureLabels Feature = "labels"
	// FeatureStacks: the daemon knows releases, previews, git stacks and hooks. A manager without it cannot read them.
	FeatureStacks Feature = "stacks"
	// FeatureBuilds: the node builds images.
	FeatureBuilds Feature = "builds"
	// FeatureDataSafety means that the daemon knows the identities of volume data, the trash, and the settings
	// of volumes, backups and alerts that release fffd74c does not have.
	FeatureDataSafety Feature = "data-safety"
)

// Features returns what this release can do on every node. Daemons of release 51ccca4 ask for those
// before FeatureLabels.
func Features() []Feature {
	return []Feature{
		"node-local-networks", "packs", "stream", "schedules", "access", "allow-from", "subsets", FeatureLabels, FeatureVolumes,
		FeatureAlerts, FeatureJoinTokens, FeatureStacks, FeatureBuilds, FeatureMetered, FeatureUnderlay, FeatureDataSafety,
	}
}

// UnknownLabel returns a label of a service or the cluster that a node does not know, by its features; nil if it
// knows all.
func UnknownLabel(labels map[string]string, features []Feature) *Setting {
	if slices.Contains(features, FeatureLabels) {
		return nil
	}
	for _, l := range newLabels() {
		if labels[l.Label] != "" {
			return &l
		}
	}
	return nil
}

// newLabels returns everything for which nodes of the last release must be upgraded first: all of them
// before a service or the cluster gets such a label, and managers also as long as it has one.
func newLabels() []Setting {
	out := []Setting{
		{Label: StripAuthLabel, Older: "serve none of the service's routes"},
		{Label: AddressesLabel, Older: "take the swarm's addresses from their nodes if it led"},
		{Label: ConsoleLabel, Older: "let services answer at the console's address, and get the logins of browsers"},
	}
	for _, s := range KnownSettings {
		if s.Older != "" {
			out = append(out, s)
		}
	}
	return out
}

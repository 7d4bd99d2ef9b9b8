package api

import (
	"slices"
	"strings"
)

// Versions travel as feature strings, because that is how the stored nodes of all releases have them.

const (
	// releaseFeature is the prefix of the feature with which a node reports the version of its binary. That version
	// is only shown to users, because a build may have any text there.
	releaseFeature = "version="
	// clusterVersionFeature is the prefix of the feature with which a node reports its ClusterVersion.
	clusterVersionFeature = "cluster-version="

	// firstIn03 and firstIn04 are features that no release before 0.3.0 and 0.4.0, respectively, reports.
	firstIn03 Feature = "underlay"
	firstIn04 Feature = "data-safety"
)

// Features returns the features that every node of this release reports.
func Features() []Feature { return FeaturesOf(CurrentVersion) }

// FeaturesOf returns the features that every node of a version reports. The version must be at least Version04.
func FeaturesOf(version ClusterVersion) []Feature {
	// Programs may look for each of these strings. The list never grows.
	of04 := []Feature{
		"node-local-networks", "packs", "stream", "schedules", "access", "allow-from", "subsets", "labels", "volumes",
		"alerts", "join-tokens", "stacks", "builds", "metered", firstIn03, firstIn04, "routed-addresses", "namespaces",
		"sidecars", "project-files", "projects", "secret-variables", "lifecycle-hooks", "node-down-after", "maintenance",
		"dns-challenges", "default-log-driver", "log-store", "value-syntax", "build-bases",
	}
	if version == Version04 {
		return of04
	}
	return append([]Feature{Feature(clusterVersionFeature + version.String())}, of04...)
}

// VersionOf returns the highest cluster version that a daemon with these features supports.
func VersionOf(features []Feature) ClusterVersion {
	if version, ok := parseClusterVersion(featureValue(features, clusterVersionFeature)); ok {
		return version
	}
	if slices.Contains(features, firstIn04) {
		return Version04
	}
	return 0
}

// Supports reports whether the daemon that the node ran when it last connected supports a cluster version. It returns
// false for a nil node.
func (n *Node) Supports(version ClusterVersion) bool {
	return n != nil && VersionOf(n.Features) >= version
}

// TooOld explains why a node from before OldestVersion is refused, and what to do.
const TooOld = "it runs a version of shoal before 0.5.0, which cannot share a swarm with this version: upgrade it to 0.5.0 or later"

// IsTooOld reports whether the node's daemon was older than OldestVersion when it last connected.
func (n *Node) IsTooOld() bool { return len(n.Features) > 0 && !n.Supports(OldestVersion) }

// VersionFeature returns the feature string with which a node reports its version of shoal.
func VersionFeature(version string) Feature { return Feature(releaseFeature + version) }

// ShoalVersion returns the version of shoal that the node ran when it last connected, or "" if that is unknown.
func (n *Node) ShoalVersion() string {
	if version := featureValue(n.Features, releaseFeature); version != "" {
		return version
	}
	if n.LastRan03() {
		return "0.3.0"
	}
	return ""
}

// LastRan03 reports whether the node's record was written for a daemon of release 0.3.0, which reported no version.
// Data directories and backups of that release have such records.
func (n *Node) LastRan03() bool {
	return slices.Contains(n.Features, firstIn03) && !slices.Contains(n.Features, firstIn04)
}

// featureValue returns the rest of the first feature that has a prefix, or "".
func featureValue(features []Feature, prefix string) string {
	for _, f := range features {
		if value, ok := strings.CutPrefix(string(f), prefix); ok {
			return value
		}
	}
	return ""
}

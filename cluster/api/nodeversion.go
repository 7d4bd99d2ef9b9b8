package api

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// Versions travel as feature strings, because that is how the stored nodes of all releases have them.

const (
	// releaseFeature is the prefix of the feature with which a node reports the version of its binary. That version
	// is only shown to users, because a build may have any text there.
	releaseFeature = "version="
	// clusterVersionFeature is the prefix of the feature with which a node reports its ClusterVersion.
	clusterVersionFeature = "cluster-version="
)

// Features returns the features that every node of this release reports.
func Features() []Feature { return FeaturesOf(CurrentVersion) }

// FeaturesOf returns the features that every node of a version reports.
func FeaturesOf(version ClusterVersion) []Feature {
	return []Feature{Feature(clusterVersionFeature + version.String())}
}

// VersionOf returns the highest cluster version that a daemon with these features supports, or 0 if it reports none.
func VersionOf(features []Feature) ClusterVersion {
	version, _ := parseClusterVersion(featureValue(features, clusterVersionFeature))
	return version
}

// Supports reports whether the daemon that the node ran when it last connected supports a cluster version. It returns
// false for a nil node.
func (n *Node) Supports(version ClusterVersion) bool {
	return n != nil && VersionOf(n.Features) >= version
}

// TooOld explains why a node from before OldestVersion is refused, and what to do.
const TooOld = "it runs a version of shoal before " + release.OldestPeer + ", which cannot share a swarm with this version: " +
	"upgrade it to " + release.OldestPeer + " or later"

// IsTooOld reports whether the node's daemon was older than OldestVersion when it last connected.
func (n *Node) IsTooOld() bool { return len(n.Features) > 0 && !n.Supports(OldestVersion) }

// VersionFeature returns the feature string with which a node reports its version of shoal.
func VersionFeature(version string) Feature { return Feature(releaseFeature + version) }

// ShoalVersion returns the version of shoal that the node ran when it last connected, or "" if that is unknown.
func (n *Node) ShoalVersion() string { return featureValue(n.Features, releaseFeature) }

// featureValue returns the rest of the first feature that has a prefix, or "".
func featureValue(features []Feature, prefix string) string {
	for _, f := range features {
		if value, ok := strings.CutPrefix(string(f), prefix); ok {
			return value
		}
	}
	return ""
}

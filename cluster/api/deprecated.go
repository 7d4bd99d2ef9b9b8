package api

import (
	"maps"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Every node of release 0.4.0 or later reports these features.
//
// Deprecated: Use Node.Supports with a ClusterVersion.
const (
	FeatureAlerts           Feature = "alerts"
	FeatureBuildBases       Feature = "build-bases"
	FeatureBuilds           Feature = "builds"
	FeatureDNSChallenges    Feature = "dns-challenges"
	FeatureDataSafety       Feature = "data-safety"
	FeatureDefaultLogDriver Feature = "default-log-driver"
	FeatureDownAfter        Feature = "node-down-after"
	FeatureJoinTokens       Feature = "join-tokens"
	FeatureLabels           Feature = "labels"
	FeatureLifecycleHooks   Feature = "lifecycle-hooks"
	FeatureLogStore         Feature = "log-store"
	FeatureMaintenance      Feature = "maintenance"
	FeatureMetered          Feature = "metered"
	FeatureNamespaces       Feature = "namespaces"
	FeatureProjectFiles     Feature = "project-files"
	FeatureProjects         Feature = "projects"
	FeatureRoutedAddresses  Feature = "routed-addresses"
	FeatureSecretVariables  Feature = "secret-variables"
	FeatureSidecars         Feature = "sidecars"
	FeatureStacks           Feature = "stacks"
	FeatureUnderlay         Feature = "underlay"
	FeatureValueSyntax      Feature = "value-syntax"
	FeatureVolumes          Feature = "volumes"
)

// UnknownLabel returns a service or cluster label that a node with the given features does not support, or
// nil if the node supports all the labels.
//
// Deprecated: Use NewestSetting and VersionOf.
func UnknownLabel(labels map[string]string, features []Feature) *Setting {
	for _, known := range [][]Setting{KnownSettings, ClusterSettings} {
		if s := NewestSetting(known, labels); s.Since > VersionOf(features) {
			s.Older = "not support the label"
			return &s
		}
	}
	return nil
}

// NeedsRoutedAddresses reports whether the floating IP is a single address or has site=any.
//
// Deprecated: Every supported release can parse such floating IPs.
func (a FloatingAddress) NeedsRoutedAddresses() bool { return a.Prefix.IsSingleIP() || a.AnySite }

// NeedsDataSafety reports whether release 0.4.0 added this type of alert receiver.
//
// Deprecated: Every supported release has these types.
func (t ReceiverType) NeedsDataSafety() bool {
	return t == ReceiverDiscord || t == ReceiverTeams || t == ReceiverHeartbeat
}

// NewerValue is a label whose value has a syntax that some nodes cannot parse.
//
// Deprecated: Every supported release parses the same syntax.
type NewerValue struct {
	Label, Value string
	// Portable is a value with the same meaning that all nodes can parse.
	Portable string
}

// NewerServiceValues returns the labels of a service whose values some nodes cannot parse.
//
// Deprecated: There are no such values, because every supported release parses the same syntax.
func NewerServiceValues(labels map[string]string) []NewerValue { return nil }

// NewerVolumeValues returns the labels of a volume whose values some nodes cannot parse.
//
// Deprecated: There are no such values, because every supported release parses the same syntax.
func NewerVolumeValues(labels map[string]string) []NewerValue { return nil }

// NewerNodeValues returns the labels of a node whose values some nodes cannot parse.
//
// Deprecated: There are no such values, because every supported release parses the same syntax.
func NewerNodeValues(labels map[string]string) []NewerValue { return nil }

// NewerClusterValues returns the labels of the cluster whose values some nodes cannot parse.
//
// Deprecated: There are no such values, because every supported release parses the same syntax.
func NewerClusterValues(labels map[string]string) []NewerValue { return nil }

// ReleasePrefix is the name prefix of the configs in which managers of release 0.4.0 store the releases of stacks.
//
// Deprecated: Clients never see these configs.
const ReleasePrefix = "acme/releases/"

// IsRelease reports whether the file is a config in which a manager of release 0.4.0 stores the release of a stack.
//
// Deprecated: Clients never see these configs.
func (f *File) IsRelease() bool {
	return f.Of == KindConfig && strings.HasPrefix(f.Spec.Name, ReleasePrefix)
}

// Promoted returns the spec of a service with the task template of its canary applied.
//
// Deprecated: It leaves out the canary's networks and most settings. Use the endpoint PromoteCanary.
func Promoted(stable, canary swarm.ServiceSpec) swarm.ServiceSpec {
	task := canary.TaskTemplate
	task.Networks, task.ForceUpdate = stable.TaskTemplate.Networks, stable.TaskTemplate.ForceUpdate
	stable.TaskTemplate = task
	// The list of project files names secrets of the task template, so the two must come from the same service.
	if files := canary.Labels[ProjectFilesLabel]; files != stable.Labels[ProjectFilesLabel] {
		labels := map[string]string{}
		maps.Copy(labels, stable.Labels)
		delete(labels, ProjectFilesLabel)
		if files != "" {
			labels[ProjectFilesLabel] = files
		}
		stable.Labels = labels
	}
	return stable
}

// SetRevisionName returns a copy of a service's labels with the given revision name, or
// without one if name is "".
//
// Deprecated: Set the label shoal.revision.
func SetRevisionName(labels map[string]string, name string) map[string]string {
	labels = maps.Clone(labels)
	delete(labels, revisionLabel)
	if name != "" {
		if labels == nil {
			labels = map[string]string{}
		}
		labels[revisionLabel] = name
	}
	return labels
}

// SetUpdate replaces the status of the service's update, and its reason. A nil status removes both. Like a manager of
// release 0.4.0, it drops the service's rollouts.
//
// Deprecated: Use SetRollouts.
func (s *Service) SetUpdate(u *swarm.UpdateStatus, reason Reason) {
	s.Rollouts, s.UpdateStatus, s.UpdateReason = nil, u, nil
	if u != nil {
		s.UpdateReason = &reason
	}
}

// ClearUpdate removes the status of the service's update.
//
// Deprecated: Use SetRollouts.
func (s *Service) ClearUpdate() { s.SetRollouts(nil) }

// Exclusive is the same as NeedsLease.
//
// Deprecated: The writers of a highly available volume can run at the same time. Use NeedsLease or HasExclusiveLabel.
func Exclusive(spec *swarm.ServiceSpec) bool { return NeedsLease(spec) }

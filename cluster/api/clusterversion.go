package api

import (
	"fmt"
	"strconv"
	"strings"
)

// ClusterVersion is the major and minor number of a release, as a value that can be compared with < and >. Each node
// supports the versions up to that of its own release, and a cluster uses only what all its nodes support.
//
// The zero value is older than every version. In a field named Since, it means that every node supports the thing.
type ClusterVersion int

// minorsPerMajor is the factor of the major number in a ClusterVersion.
const minorsPerMajor = 1000

// A release that adds a setting, a stored kind or a message that earlier nodes would mishandle adds a version here.
const (
	Version07 ClusterVersion = 7

	// OldestVersion is the version of the last release, whose nodes can share a cluster with this release.
	OldestVersion ClusterVersion = 6
	// CurrentVersion is the version of this release.
	CurrentVersion = Version07
)

// NewClusterVersion returns the version of the releases with this major and minor number.
func NewClusterVersion(major, minor int) ClusterVersion {
	return ClusterVersion(major*minorsPerMajor + minor)
}

func (v ClusterVersion) String() string {
	return fmt.Sprintf("%d.%d", v/minorsPerMajor, v%minorsPerMajor)
}

// MarshalText writes the version as text: its major and minor number.
func (v ClusterVersion) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText reads the text that MarshalText writes.
func (v *ClusterVersion) UnmarshalText(text []byte) error {
	parsed, ok := parseClusterVersion(string(text))
	if !ok {
		return fmt.Errorf("%q is not a cluster version such as %s", text, CurrentVersion)
	}
	*v = parsed
	return nil
}

func parseClusterVersion(text string) (ClusterVersion, bool) {
	before, after, _ := strings.Cut(text, ".")
	major, majorErr := strconv.ParseUint(before, 10, 16)
	minor, minorErr := strconv.ParseUint(after, 10, 16)
	if majorErr != nil || minorErr != nil || minor >= minorsPerMajor {
		return 0, false
	}
	return NewClusterVersion(int(major), int(minor)), true
}

// NewestSetting returns the setting among the labels that needs the highest cluster version. known is KnownSettings
// or ClusterSettings. The result is the zero Setting if none of the labels names a version.
func NewestSetting(known []Setting, labels map[string]string) (newest Setting) {
	for i := range known {
		if s := &known[i]; s.Since > newest.Since {
			if label := s.usedLabel(labels); label != "" {
				newest = *s
				newest.Label = label
			}
		}
	}
	return newest
}

// usedLabel returns the label that sets the setting, or "". A Label that ends with a dot is a prefix.
func (s *Setting) usedLabel(labels map[string]string) (used string) {
	if labels[s.Label] != "" {
		return s.Label
	}
	if !strings.HasSuffix(s.Label, ".") {
		return ""
	}
	for label := range labels {
		if strings.HasPrefix(label, s.Label) {
			used = max(used, label)
		}
	}
	return used
}

// ClusterSettings lists the labels of the cluster that name their first cluster version.
var ClusterSettings = []Setting{
	{Label: WireGuardLabel, Flag: "--wireguard=false", Since: Version07},
}

// Name returns what messages call the setting.
func (s Setting) Name() string {
	if s.Flag != "" {
		return "the setting " + s.Flag
	}
	return "the label " + s.Label
}

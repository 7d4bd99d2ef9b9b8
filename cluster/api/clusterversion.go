package api

import (
	"fmt"
	"strconv"
	"strings"
)

// ClusterVersion is the major and minor number of a release, as a value that can be compared with < and >. Each node
// supports the versions up to that of its own release, and a cluster uses only what all its nodes support.
//
// The zero value is older than every version.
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

package release

import "strings"

// This file has what this version knows about earlier releases. A single server can be upgraded directly from any of them.

// OldestPeer is the oldest release whose nodes and clients work with this version.
const OldestPeer = "0.6.0"

// IsTooOld reports whether a reported version is older than OldestPeer. A build without a number is not.
func IsTooOld(reported string) bool { return IsOlder(reported, OldestPeer) }

// numberOfCommit has the releases that report their commit instead of their number.
var numberOfCommit = map[string]string{"b284747": "0.1.0", "51ccca4": "0.2.0", "fffd74c": "0.3.0"}

// Name returns the release number for the version that a daemon reports, which may be a commit of seven or more digits.
// Any other text is returned unchanged.
func Name(reported string) string {
	for commit, number := range numberOfCommit {
		if strings.HasPrefix(reported, commit) && strings.Trim(reported, "0123456789abcdef") == "" {
			return number
		}
	}
	return reported
}

// KnownDataFormat returns the highest data format that a daemon is known to read, for the version that it reports.
func KnownDataFormat(reported string) int {
	_, err := ParseVersion(reported)
	switch {
	case err != nil, IsOlder(reported, "0.3.0"): // A build without a number counts as the oldest.
		return 1
	case IsOlder(reported, "0.5.0"):
		return 3
	case IsOlder(reported, Number):
		return 4
	}
	return DataFormat
}

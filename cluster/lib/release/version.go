// Package release describes a published version of shoal: its number, its files, and how they are verified.
// The releases of stacks are something else: see package service/records/releases.
//
// A release is a flat directory, on a disk or under a base URL:
//
//	SHA256SUMS       the checksums of the files below, as sha256sum prints them
//	SHA256SUMS.sig   the publisher's signature of SHA256SUMS; missing in an unsigned release
//	release.json     the Manifest
//	shoal*           archives and packages, named by FileName
//
// install.sh reads the same layout, and so do installed versions when they upgrade: names must not change.
package release

import (
	"cmp"
	"fmt"
	"strings"
)

// Number is the version of this source tree. The Makefile reads it from this line.
const Number = "0.7.0"

// DataFormat is the highest format of a node's data directory that this version reads.
const DataFormat = 5

// Version is a release number, such as 1.2.3.
type Version struct {
	Major, Minor, Patch int
}

// ParseVersion parses a release number, or the version that a daemon reports. It ignores a leading "v" and build
// metadata after a "+".
func ParseVersion(text string) (Version, error) {
	number, _, _ := strings.Cut(strings.TrimPrefix(Name(text), "v"), "+")
	var v Version
	_, err := fmt.Sscanf(number, "%d.%d.%d", &v.Major, &v.Minor, &v.Patch)
	if err != nil || v.String() != number || min(v.Major, v.Minor, v.Patch) < 0 {
		return Version{}, fmt.Errorf("version %q is not a release number such as %s", text, Number)
	}
	return v, nil
}

// Compare returns -1 if v is older than other, 1 if it is newer, and 0 if both are the same.
func (v Version) Compare(other Version) int {
	return cmp.Or(cmp.Compare(v.Major, other.Major), cmp.Compare(v.Minor, other.Minor), cmp.Compare(v.Patch, other.Patch))
}

func (v Version) String() string {
	return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch)
}

// IsOlder reports whether the first of two reported versions is older than the second. It returns false if one of them
// belongs to a build without a release number.
func IsOlder(reported, than string) bool {
	first, firstErr := ParseVersion(reported)
	second, secondErr := ParseVersion(than)
	return firstErr == nil && secondErr == nil && first.Compare(second) < 0
}

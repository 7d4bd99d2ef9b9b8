package release

import (
	"fmt"
	"slices"
	"strings"
)

// Platform is an operating system and an architecture, as they appear in the names of archives.
type Platform struct {
	OS   string // linux, darwin or windows
	Arch string // amd64, arm64 or armv7
}

func (p Platform) String() string { return p.OS + "/" + p.Arch }

// Platforms lists the platforms that a release can have files for. Only Linux hosts can be nodes.
func Platforms() []Platform {
	return []Platform{
		{"linux", "amd64"},
		{"linux", "arm64"},
		{"linux", "armv7"},
		{"darwin", "amd64"},
		{"darwin", "arm64"},
		{"windows", "amd64"},
		{"windows", "arm64"},
	}
}

// PlatformOf returns the platform for the names that Go, uname, dpkg, rpm or the Docker engine use.
func PlatformOf(system, machine string) (Platform, error) {
	p := Platform{OS: strings.ToLower(system), Arch: machine}
	switch machine {
	case "x86_64":
		p.Arch = "amd64"
	case "aarch64":
		p.Arch = "arm64"
	case "arm", "armhf", "armv7l", "armv7hl", "armv8l":
		p.Arch = "armv7"
	}
	if !slices.Contains(Platforms(), p) {
		return Platform{}, fmt.Errorf("platform %q is not supported: shoal is built for %s", p, join(Platforms()))
	}
	return p, nil
}

func join(platforms []Platform) string {
	var names []string
	for _, p := range platforms {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

// Kind is the way in which a file of a release is packed.
type Kind string

// The kinds of files. Only Linux has packages.
const (
	// Archive is a .tar.gz, or a .zip for Windows. For Linux, it has the files of the packages, all under usr/.
	Archive Kind = "archive"
	Deb     Kind = "deb"
	RPM     Kind = "rpm"
)

// FileName returns the name of an archive or a package, or "" if the platform has no such kind of file.
func FileName(version string, p Platform, kind Kind) string {
	switch {
	case kind == Archive && p.OS == "windows":
		return fmt.Sprintf("shoal-%s-%s-%s.zip", version, p.OS, p.Arch)
	case kind == Archive:
		return fmt.Sprintf("shoal-%s-%s-%s.tar.gz", version, p.OS, p.Arch)
	case kind == Deb && p.OS == "linux":
		arch := map[string]string{"amd64": "amd64", "arm64": "arm64", "armv7": "armhf"}[p.Arch]
		return fmt.Sprintf("shoal_%s_%s.deb", version, arch)
	case kind == RPM && p.OS == "linux":
		arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64", "armv7": "armv7hl"}[p.Arch]
		return fmt.Sprintf("shoal-%s-1.%s.rpm", version, arch)
	}
	return ""
}

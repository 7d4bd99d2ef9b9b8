// Package vm boots Debian's stock kernels under qemu, with systemd, a Docker engine and shoal. Its test,
// which `make test-vm` runs, covers what the hosts of a testbed cannot, because they share this machine's
// kernel. DESIGN.md describes the mechanism.
package vm

import (
	"fmt"
	"slices"
	"strings"
)

// Kernel is the stock kernel of a Debian release.
type Kernel struct {
	Version string // Version is the major and minor version of Linux, such as "5.10".
	Release string // Release is the code name of the Debian release.
}

// kernels lists the tested kernels. docs/reference/installing.md names the same ones.
var kernels = []Kernel{
	{Version: "5.10", Release: "bullseye"},
	{Version: "6.1", Release: "bookworm"},
	{Version: "6.12", Release: "trixie"},
}

// Kernels returns the kernels whose versions are in list, separated by spaces or commas. It returns all
// kernels if list is empty.
func Kernels(list string) ([]Kernel, error) {
	var known []string
	for _, k := range kernels {
		known = append(known, k.Version)
	}
	versions := strings.Fields(strings.ReplaceAll(list, ",", " "))
	if len(versions) == 0 {
		versions = known
	}
	var chosen []Kernel
	for _, version := range versions {
		i := slices.Index(known, version)
		if i < 0 {
			return nil, fmt.Errorf("unknown kernel %q: choose from %s", version, strings.Join(known, ", "))
		}
		chosen = append(chosen, kernels[i])
	}
	return chosen, nil
}

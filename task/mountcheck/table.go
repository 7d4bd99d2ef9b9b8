package mountcheck

import (
	"os"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// MountPoints returns the lines of the kernel's mount table by mount point. Reading the table touches no file system.
func MountPoints() map[string]string {
	table, _ := os.ReadFile("/proc/self/mountinfo") // Without the table, no path counts as a mount point.
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	points := map[string]string{}
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 {
			points[unescape.Replace(fields[4])] += line
		}
	}
	return points
}

// mountsOf identifies the mounts on the nearest mount point at or above a path.
func mountsOf(path string) (mounts string) {
	nearest := ""
	for point, lines := range MountPoints() {
		if api.PathContains(point, path) && len(point) > len(nearest) {
			nearest, mounts = point, lines
		}
	}
	return mounts
}

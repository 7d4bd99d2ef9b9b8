package collect

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// sysctlDirs lists the directories with kernel settings that are applied at boot. A file overrides files with
// the same name in later directories; see sysctl.d(5).
var sysctlDirs = []string{"etc/sysctl.d", "run/sysctl.d", "usr/local/lib/sysctl.d", "usr/lib/sysctl.d", "lib/sysctl.d"}

// forwardsAtBoot reports whether a host's sysctl files enable IPv4 forwarding at boot. The files are applied
// in the order of their names, and the last setting wins.
func forwardsAtBoot(root fs.FS) (on bool) {
	files := map[string]string{}
	for _, dir := range slices.Backward(sysctlDirs) {
		found, _ := fs.Glob(root, dir+"/*.conf") // A missing directory simply yields no files.
		for _, name := range found {
			files[path.Base(name)] = name
		}
	}
	order := slices.Sorted(maps.Keys(files))
	for i, name := range order {
		order[i] = files[name]
	}
	for _, name := range append(order, "etc/sysctl.conf") {
		text, _ := fs.ReadFile(root, name) // A file that cannot be read is treated as empty.
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(line, "=")
			switch strings.ReplaceAll(strings.TrimPrefix(strings.TrimSpace(key), "-"), "/", ".") {
			case "net.ipv4.ip_forward", "net.ipv4.conf.all.forwarding":
				on = strings.TrimSpace(value) == "1"
			}
		}
	}
	return on
}

package projectfiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mountedBelow returns the mount points below a directory of the host, as paths relative to that directory.
//
// Engines before version 24 mount a container's volumes on the host to read its files, and can leave a nested mount
// behind in the source of the outer one (https://github.com/moby/moby/issues/38995). Its files belong to a volume.
func mountedBelow(dir string) (map[string]bool, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil, err
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	var mounted map[string]bool
	for line := range strings.Lines(string(table)) {
		fields := strings.Split(line, " ")
		if len(fields) < 2 {
			continue
		}
		if below, ok := strings.CutPrefix(unescape.Replace(fields[1]), dir+"/"); ok {
			put(&mounted, below, true)
		}
	}
	return mounted, nil
}

// hasMounts reports whether something is mounted inside the copy of a version. Deleting the copy would delete the
// mounted files.
func (f *folder) hasMounts(version string) bool {
	for name := range f.mounted {
		if strings.HasPrefix(name, version+"/") {
			return true
		}
	}
	return false
}

var errMounted = errors.New("another file system is mounted inside it")

// removeUnlessMounted deletes a directory, but never the files of a mount below it.
func removeUnlessMounted(dir string) error {
	mounted, err := mountedBelow(dir)
	if err != nil {
		return ignoreMissing(err)
	}
	if len(mounted) > 0 {
		return fmt.Errorf("remove %s: %w", dir, errMounted)
	}
	return os.RemoveAll(dir)
}

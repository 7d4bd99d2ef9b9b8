package volume

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// PathDisks remembers the mount point of each host path that is not on the root file system. That tells a missing disk from
// a directory that a user has deleted. The zero value remembers nothing.
type PathDisks struct {
	// Dir has one file for each host path, which contains the mount point.
	Dir string
	// Mounts finds the paths whose file system does not respond. It may be nil.
	Mounts *mountcheck.Checker
}

func (d PathDisks) file(path string) string {
	return filepath.Join(d.Dir, fmt.Sprintf("%x", sha256.Sum256([]byte(path))))
}

// mountPoint returns the mount point that is remembered for a path, or "".
func (d PathDisks) mountPoint(path string) string {
	if d.Dir == "" {
		return ""
	}
	point, _ := os.ReadFile(d.file(path)) // Most paths have no file.
	return string(point)
}

// loss returns a reason if the disk of a path is not mounted, and the path has no files. A path with files was moved to
// another disk. Directories do not count, because the engine creates them for other mounts.
func (d PathDisks) loss(path, mounts string) string {
	was := d.mountPoint(path)
	if was == "" || mounts == "" {
		return ""
	}
	for point := range eachMount(mounts) {
		if point == was {
			return ""
		}
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil && countFiles(resolved, 1) > 0 {
		return ""
	}
	return "the disk at " + was + " is not mounted"
}

// remember stores the current mount point of a path.
func (d PathDisks) remember(path, mounts string) error {
	if d.Dir == "" {
		return nil
	}
	switch point, _ := mountOf(mounts, resolveExisting(path)); point {
	case "", d.mountPoint(path):
		return nil
	case "/":
		return os.RemoveAll(d.file(path))
	default:
		if err := os.MkdirAll(d.Dir, 0o700); err != nil {
			return err
		}
		return atomicfile.Write(d.file(path), []byte(point), 0o600)
	}
}

// claim returns an error if a task must not start because the disk of a host path is missing or hangs.
func (d PathDisks) claim(path, node string) error {
	if err := d.Mounts.Check(path); err != nil {
		return err
	}
	mounts := mountTable()
	if why := d.loss(path, mounts); why != "" {
		return missingError(path, node, why)
	}
	_ = d.remember(path, mounts) // A full disk must not prevent the start.
	return nil
}

// facts describes a host path. A path on a missing disk counts as having data, so that it keeps its home node.
func (d PathDisks) facts(path, mounts string) api.VolumeFacts {
	if why := d.loss(path, mounts); why != "" {
		return api.VolumeFacts{HasData: true, Lost: why}
	}
	f := hostPathFacts(path, mounts)
	if f.HasData {
		_ = d.remember(path, mounts) // The next inspection tries again.
	}
	if !f.Network && !f.Special {
		f.Digest = contentDigest(path, func(string) {})
	}
	return f
}

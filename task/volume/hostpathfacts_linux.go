package volume

import (
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// hostPathTimeout limits the wait for a file system, so that a hung mount does not delay the answers about other data.
	hostPathTimeout = time.Second
	// sampledEntries is the number of entries in a directory whose modification times are read.
	sampledEntries = 100
)

// inspectHostPath returns the state of a directory or file of this node. Unless measureUntil is zero, it also measures the size.
func (a *Agent) inspectHostPath(path string, measureUntil time.Time) api.VolumeFacts {
	if a.HostPath != nil {
		path = a.HostPath(path)
	}
	mounts := mountTable()
	unknown := api.VolumeFacts{Exists: true, HasData: true, Network: isNetworkType(fileSystemType(mounts, path))}
	if a.Disks.Mounts.Check(path) != nil {
		return unknown
	}
	// A mount below the path may hang, too. All requests share a call that hangs, because nothing can interrupt it.
	answer := a.hostPaths.DoChan(path, func() (any, error) { return a.Disks.facts(path, mounts), nil })
	select {
	case <-time.After(hostPathTimeout):
		return unknown
	case r := <-answer:
		f := r.Val.(api.VolumeFacts)
		if f.Exists && !f.Network && !measureUntil.IsZero() {
			f.Bytes = a.measure(resolveExisting(path), measureUntil)
		}
		return f
	}
}

// hostPathFacts describes a path. A path that cannot be read is assumed to have data.
func hostPathFacts(path, mounts string) api.VolumeFacts {
	f := api.VolumeFacts{Network: isNetworkType(fileSystemType(mounts, resolveExisting(path)))}
	info, err := os.Stat(path)
	f.Exists = !errors.Is(err, fs.ErrNotExist)
	switch {
	case err != nil:
		f.HasData = f.Exists
	case info.IsDir():
		f.HasData, f.Modified = sampleDirectory(path)
	case info.Mode().IsRegular():
		f.HasData, f.Modified = info.Size() > 0, info.ModTime()
	default:
		f.Special = true
		f.HasData = info.Mode().Type() == fs.ModeDevice // A block device may hold the file system of a volume.
	}
	return f
}

func sampleDirectory(path string) (hasEntries bool, modified time.Time) {
	dir, err := os.Open(path)
	if err != nil {
		return true, modified
	}
	defer dir.Close()
	entries, err := dir.Readdir(sampledEntries)
	for _, entry := range entries {
		if entry.ModTime().After(modified) {
			modified = entry.ModTime()
		}
	}
	return !errors.Is(err, io.EOF), modified
}

// resolveExisting returns the nearest ancestor of a path that exists, or the path itself, without symbolic links.
func resolveExisting(path string) string {
	for ; len(path) > 1; path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
	}
	return path
}

// fileSystemType returns the type of the file system that holds a path, according to a table in the format of /proc/mounts.
func fileSystemType(mounts, path string) string {
	_, fsType := mountOf(mounts, path)
	return fsType
}

// mountTable returns the content of /proc/mounts. Without the table, every path counts as local.
func mountTable() string {
	mounts, _ := os.ReadFile("/proc/self/mounts")
	return string(mounts)
}

// mountOf returns the mount point and the type of the file system that holds a path.
func mountOf(mounts, path string) (mountPoint, fsType string) {
	for point, pointType := range eachMount(mounts) {
		if api.PathContains(point, path) && len(point) >= len(mountPoint) {
			mountPoint, fsType = point, pointType
		}
	}
	return mountPoint, fsType
}

// eachMount yields the mount points in a table in the format of /proc/mounts, with the types of their file systems.
func eachMount(mounts string) iter.Seq2[string, string] {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	return func(yield func(point, fsType string) bool) {
		for line := range strings.Lines(mounts) {
			if fields := strings.Split(line, " "); len(fields) >= 3 && !yield(unescape.Replace(fields[1]), fields[2]) {
				return
			}
		}
	}
}

// isNetworkType reports whether a type of file system is made for several machines. FUSE alone does not say that, because
// mergerfs and ntfs-3g store their files locally.
func isNetworkType(fsType string) bool {
	return slices.Contains([]string{
		"nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "gfs2", "ocfs2", "afs", "beegfs", "gpfs",
		"fuse.ceph-fuse", "fuse.glusterfs", "fuse.sshfs", "fuse.juicefs", "fuse.seaweedfs", "fuse.mfs",
		"fuse.rclone", "fuse.s3fs", "fuse.gcsfuse",
	}, fsType)
}

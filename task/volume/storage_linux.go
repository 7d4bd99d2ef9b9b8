package volume

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// storageOf returns the kind of file system that the directory of a backup target is on, or "" if the kind is
// unknown.
func storageOf(targetDir, dataDir string) api.BackupStorage {
	var target, data unix.Stat_t
	if unix.Stat(targetDir, &target) != nil || unix.Stat(dataDir, &data) != nil {
		return ""
	}
	if target.Dev == data.Dev {
		return api.StorageOfData
	}
	var fs unix.Statfs_t
	if unix.Statfs(targetDir, &fs) != nil {
		return ""
	}
	switch uint32(fs.Type) {
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC:
		return api.StorageNetwork
	}
	return ""
}

// isInside reports whether dir is the same as other or is below it, after resolving symbolic links.
func isInside(dir, other string) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	if other, err = filepath.EvalSymlinks(other); err != nil {
		return false
	}
	relative, err := filepath.Rel(other, dir)
	return err == nil && filepath.IsLocal(relative)
}

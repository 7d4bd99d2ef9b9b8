//go:build !linux

package projectdir

import "io/fs"

// OwnerOf returns no owner, because Docker Desktop does not show the owners of this system's files to containers.
func OwnerOf(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

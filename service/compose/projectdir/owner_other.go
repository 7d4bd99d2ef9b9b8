//go:build !linux

package projectdir

import "io/fs"

// ownerOf returns no owner, because Docker Desktop does not show the owners of this system's files to containers.
func ownerOf(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

package projectdir

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/filecopy"
)

// Snapshot is the state of a directory whose whole content is to be copied into a volume.
type Snapshot struct {
	Bytes int64 // Bytes is the size of the files.

	dir  Dir
	path string
	// fingerprint is a hash of the names, sizes and modification times.
	fingerprint [sha256.Size]byte
}

// Snapshot lists a directory. It follows a symlink to the directory, as a bind mount does.
func (d Dir) Snapshot(path string) (Snapshot, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{dir: d, path: path}
	hash := sha256.New()
	err = filepath.Walk(path, func(name string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() {
			s.Bytes += info.Size()
		}
		fmt.Fprintln(hash, name, info.Size(), info.ModTime().UnixNano())
		return nil
	})
	hash.Sum(s.fingerprint[:0])
	return s, err
}

// Pack writes the directory as a tar archive, with owners, modes and times. It calls skipped for sockets, pipes and devices.
// It fails if the directory has changed since the snapshot, because such a copy of a database would be corrupt.
func (s Snapshot) Pack(to io.Writer, skipped func(path string)) error {
	options := filecopy.Options{KeepOwner: true, Skipped: skipped}
	if s.dir.Checkout || runtime.GOOS != "linux" {
		options.MapOwner = func(int, int) (int, int) { return usualOwner, usualOwner }
	}
	packErr := filecopy.Pack(to, s.path, api.ProjectArchiveRoot, options)
	if now, err := s.dir.Snapshot(s.path); err != nil || now != s {
		return errors.New("its files changed during the copy: stop the containers that write to it, and try again")
	}
	return packErr
}

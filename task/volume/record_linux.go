package volume

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// record is what a node remembers about the data of a volume or of a replica. It is stored next to the
// data, not in it: applications such as PostgreSQL refuse a directory with files that they do not know.
type record struct {
	Data api.DataIdentity `json:",omitzero"`
	// At is the point in time of the source volume that a replica reflects.
	At time.Time `json:",omitzero"`
	// Final is api.ReplicaFacts.Final.
	Final bool `json:",omitempty"`
	// HadData is set if Directory was not empty when it was last seen.
	HadData   bool      `json:",omitempty"`
	Directory directory `json:",omitzero"`
	// EmptiedAt is when the directory was last found empty after it had data. A replica has the value of its source.
	EmptiedAt time.Time `json:",omitzero"`
}

// directory identifies a directory, so that it can be distinguished from another directory at the same path.
type directory struct {
	Inode   uint64 `json:",omitempty"`
	Born    int64  `json:",omitempty"` // the creation time; 0 if the file system does not report it
	Mounted bool   `json:",omitempty"` // a file system is mounted on the directory
}

// directoryState is the current state of a volume's directory.
type directoryState struct {
	directory
	hasData bool
	// wasMissing is set if the directory is on a disk that was earlier found to be unmounted from the volume.
	wasMissing bool
}

// loss returns the reason why a directory no longer has the data that the record describes, or "" if it still
// has the data.
//
// Only evidence of another directory counts. The same directory may become empty, as a queue or a folder of uploads does.
func (r record) loss(now directoryState) string {
	switch {
	case r.Directory.Mounted && !now.Mounted:
		return api.VolumeUnmounted
	case now.wasMissing && !r.Directory.Mounted && r.Directory != directory{}:
		return api.VolumeHidden // a user continued without the disk, and a later boot mounted the disk again
	case now.hasData || !r.HadData:
		return ""
	case now.directory != r.Directory:
		return "its directory is missing, or was replaced by an empty one"
	}
	return ""
}

// see updates the record with the current state of the directory. If the data is lost, it changes nothing and
// returns the reason.
func (r *record) see(now directoryState) (loss string) {
	if loss = r.loss(now); loss != "" {
		return loss
	}
	if r.HadData && !now.hasData {
		r.EmptiedAt = time.Now().UTC()
	}
	r.HadData = now.hasData
	r.Directory = now.directory
	return ""
}

// assign stores the data identity, which says which version of the volume's data this is, as the leader has
// recorded it. If the identity starts a new history, a user has accepted the directory's current content, so
// earlier observations of the directory are discarded.
func (r *record) assign(data api.DataIdentity) {
	next := r.Data.Adopt(data)
	if next.Line != r.Data.Line {
		*r = record{EmptiedAt: r.EmptiedAt}
	}
	r.Data = next
}

// look returns the current state of the volume's directory.
func (v local) look() directoryState {
	now := directoryState{hasData: v.hasData() && !isNewFileSystem(v.Dir)}
	var own, parent unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, v.Dir, 0, unix.STATX_INO|unix.STATX_BTIME, &own) != nil {
		return now
	}
	now.Inode = own.Ino
	if own.Mask&unix.STATX_BTIME != 0 {
		now.Born = own.Btime.Sec*int64(time.Second) + int64(own.Btime.Nsec)
	}
	now.Mounted = own.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	// Comparing devices also detects a mount on kernels before 5.8, and a disk that is reached through a
	// symbolic link.
	if unix.Statx(unix.AT_FDCWD, filepath.Dir(v.Dir), 0, 0, &parent) == nil {
		now.Mounted = now.Mounted || own.Dev_major != parent.Dev_major || own.Dev_minor != parent.Dev_minor
	}
	now.wasMissing = now.Mounted && now.directory == v.missingDisk()
	return now
}

// missingDisk returns the disk that was last found to be unmounted from the volume, or the zero value if
// there is none.
func (v local) missingDisk() (disk directory) {
	if raw, err := os.ReadFile(v.beside(unmountedFile)); err == nil {
		_ = json.Unmarshal(raw, &disk) // a corrupt file is treated as missing
	}
	return disk
}

// isNewFileSystem reports whether a directory contains only the lost+found directory that mkfs creates.
func isNewFileSystem(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(2) // after an error, the directory counts as having data
	return slices.Equal(names, []string{"lost+found"})
}

// record returns the volume's record. ok is false if the record is missing or corrupt.
func (v local) record() (r record, ok bool) {
	raw, err := os.ReadFile(v.beside(recordFile))
	if err != nil || json.Unmarshal(raw, &r) != nil {
		return record{}, false
	}
	return r, true
}

// editRecord applies change to the volume's record, and writes the record if it has changed. It returns the
// new record even if the write fails.
func (v local) editRecord(change func(*record)) (record, error) {
	// Lock the parent directory, because both volume jobs and tasks edit records. Closing the directory
	// releases the lock.
	lock, err := os.Open(filepath.Dir(v.Dir))
	if err == nil {
		defer lock.Close()
		err = unix.Flock(int(lock.Fd()), unix.LOCK_EX)
	}
	old, _ := v.record()
	r := old
	change(&r)
	if err != nil || reflect.DeepEqual(r, old) {
		return r, err
	}
	raw, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	return r, atomicfile.Write(v.beside(recordFile), raw, 0o600)
}

// observe updates the volume's record, if there is one, with the current
// state of the directory. If the data is lost, it also returns the reason.
func (v local) observe() (r record, loss string) {
	if _, ok := v.record(); !ok {
		return record{}, ""
	}
	// Even if the record cannot be written, for example on a full disk, it still shows whether the data is there.
	r, _ = v.editRecord(func(r *record) { loss = r.see(v.look()) })
	if loss == api.VolumeUnmounted && v.missingDisk() != r.Directory {
		raw, _ := json.Marshal(r.Directory)                       // cannot fail for numbers and a boolean
		_ = atomicfile.Write(v.beside(unmountedFile), raw, 0o600) // the next call retries the write
	}
	return r, loss
}

func (v local) forgetRecord() error {
	if err := os.Remove(v.beside(recordFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

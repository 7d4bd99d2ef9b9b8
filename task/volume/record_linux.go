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

	"shoal/internal/api"
	"shoal/internal/atomicfile"
)

// record is what a node remembers about the data of a volume or of a replica. It is stored next to the
// data, not in it: applications such as PostgreSQL refuse a directory with files that they do not know.
type record struct {
	Data api.DataIdentity `json:",omitzero"`
	// At is when the source of a replica had its data.
	At time.Time `json:",omitzero"`
	// HadData is set if Directory was not empty when it was last seen.
	HadData   bool      `json:",omitempty"`
	Directory directory `json:",omitzero"`
	// Containers lists those of tasks that were started with the volume, and were not seen to exit.
	Containers []string `json:",omitempty"`
	// Idle is set while no task is known to use the data. It is not set in a record that begins while a task runs.
	Idle bool `json:",omitempty"`
	// Valued is set once the user has had the data replicated or backed up.
	Valued bool `json:",omitempty"`
	// MayShrink is the volume's setting, as of its last task or transfer.
	MayShrink bool `json:",omitempty"`
}

// maxContainers limits record.Containers, in case exits are missed.
const maxContainers = 64

// directory tells one directory from another one at the same path.
type directory struct {
	Inode   uint64 `json:",omitempty"`
	Born    int64  `json:",omitempty"` // 0 if the file system does not say
	Mounted bool   `json:",omitempty"` // a file system is mounted on it
}

// sighting is the present state of a volume's directory.
type sighting struct {
	directory
	hasData bool
	// wasMissing is set if the directory is on a disk that the volume has been found without.
	wasMissing bool
}

// loss returns why a directory no longer has the data that the record describes; "" if it has.
//
// An application may empty its own volume, as it does with a queue or a folder for sockets. That counts as a
// loss only if the user has shown that the data matters.
func (r record) loss(now sighting) string {
	switch {
	case r.Directory.Mounted && !now.Mounted:
		return api.VolumeUnmounted
	case now.wasMissing && !r.Directory.Mounted && r.Directory != directory{}:
		return api.VolumeHidden // a user has continued without the disk, and a later boot has mounted it
	case now.hasData || !r.HadData:
		return ""
	case now.directory != r.Directory:
		return "its directory is missing, or was replaced by an empty one"
	case r.MayShrink:
		return ""
	case r.Valued || r.Idle:
		return api.VolumeEmptied
	}
	return ""
}

// see updates the record with the present state of the directory. It changes nothing if the data is lost.
func (r *record) see(now sighting) (loss string) {
	if loss = r.loss(now); loss == "" {
		r.HadData = now.hasData
		r.Directory = now.directory
	}
	return loss
}

// assign applies the identity that the leader has for the data. A new line means that a user has accepted
// whatever the directory has now.
func (r *record) assign(data api.DataIdentity) {
	next := r.Data.Adopt(data)
	if next.Line != r.Data.Line {
		*r = record{Containers: r.Containers, MayShrink: r.MayShrink}
	}
	r.Data = next
}

func (r *record) started(containerID string) {
	r.Idle = false
	if !slices.Contains(r.Containers, containerID) {
		r.Containers = append(r.Containers, containerID)
	}
	r.Containers = r.Containers[max(0, len(r.Containers)-maxContainers):]
}

func (r *record) exited(containerID string) {
	r.Containers = slices.DeleteFunc(r.Containers, func(id string) bool { return id == containerID })
	r.Idle = len(r.Containers) == 0
}

// look returns the present state of the volume's directory.
func (v local) look() sighting {
	now := sighting{hasData: v.hasData() && !isNewFileSystem(v.Dir)}
	var own, parent unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, v.Dir, 0, unix.STATX_INO|unix.STATX_BTIME, &own) != nil {
		return now
	}
	now.Inode = own.Ino
	if own.Mask&unix.STATX_BTIME != 0 {
		now.Born = own.Btime.Sec*int64(time.Second) + int64(own.Btime.Nsec)
	}
	now.Mounted = own.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	// The device also shows a mount on kernels before 5.8, and a disk that a symbolic link leads to.
	if unix.Statx(unix.AT_FDCWD, filepath.Dir(v.Dir), 0, 0, &parent) == nil {
		now.Mounted = now.Mounted || own.Dev_major != parent.Dev_major || own.Dev_minor != parent.Dev_minor
	}
	now.wasMissing = now.Mounted && now.directory == v.missingDisk()
	return now
}

// missingDisk returns the disk that the volume was last found without; the zero value if there is none.
func (v local) missingDisk() (disk directory) {
	if raw, err := os.ReadFile(v.beside(unmountedFile)); err == nil {
		_ = json.Unmarshal(raw, &disk) // a damaged file counts as none
	}
	return disk
}

// isNewFileSystem reports whether a directory has only the folder that mkfs creates.
func isNewFileSystem(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(2) // after an error, the directory counts as having data
	return slices.Equal(names, []string{"lost+found"})
}

// record returns the volume's record; ok is false if it has none. A damaged record counts as none.
func (v local) record() (r record, ok bool) {
	raw, err := os.ReadFile(v.beside(recordFile))
	if err != nil || json.Unmarshal(raw, &r) != nil {
		return record{}, false
	}
	return r, true
}

// editRecord changes the volume's record, and writes it if it differs. It returns the new record also if
// that cannot be written.
func (v local) editRecord(change func(*record)) (record, error) {
	// Jobs and tasks both edit records, and closing the directory releases the lock.
	lock, err := os.Open(filepath.Dir(v.Dir))
	if err == nil {
		defer lock.Close()
		err = unix.Flock(int(lock.Fd()), unix.LOCK_EX)
	}
	old, _ := v.record()
	r := old
	r.Containers = slices.Clone(old.Containers)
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

// observe changes the volume's record and brings it up to date, if there is one. It returns why the data is lost.
func (v local) observe(change func(*record)) (r record, loss string) {
	if _, ok := v.record(); !ok {
		return record{}, ""
	}
	// A record that cannot be written, as on a full disk, still shows whether the data is there.
	r, _ = v.editRecord(func(r *record) {
		if change != nil {
			change(r)
		}
		loss = r.see(v.look())
	})
	if loss == api.VolumeUnmounted && v.missingDisk() != r.Directory {
		raw, _ := json.Marshal(r.Directory)                       // numbers and a boolean
		_ = atomicfile.Write(v.beside(unmountedFile), raw, 0o600) // the next look tries again
	}
	return r, loss
}

func (v local) forgetRecord() error {
	if err := os.Remove(v.beside(recordFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task"
)

// Volume replicas and restored backups are also stored as Docker volumes. They are therefore on the same file
// system as the real volume, and can become the volume's data with a simple rename.
const (
	copyPrefix    = "shoal-copy."
	restorePrefix = "shoal-restore."
	// ownerLabel is the label that names the volume to which a replica or a restored backup belongs.
	ownerLabel = "com.shoal.volume"
	// dataDir is the subdirectory of a replica or restored backup that becomes the data directory of the volume.
	dataDir = "data"
)

// These files are stored next to the data directory of a volume. The Docker engine ignores them, and removes
// them together with the volume.
const (
	// leftFile marks a volume whose data was moved away. The empty volume can remain because the engine keeps
	// a volume as long as stopped containers reference it.
	leftFile = "shoal-left"
	// arrivedFile identifies the directory that became the volume's data directory in the most recent activation.
	arrivedFile = "shoal-arrived"
	// recordFile stores the metadata record that describes the volume's data.
	recordFile = task.VolumeRecordFile
	// unmountedFile identifies a disk that belongs to the volume and has been found missing. Unlike the
	// volume's record, this file survives a restore.
	unmountedFile = "shoal-unmounted"
	// finalFile marks a volume that has a final replica. No container starts on it until the leader knows; see StartGate.
	finalFile = "shoal-final"
	// trashFile describes a volume that is in the trash.
	trashFile = "shoal-trash.json"
	// purgeDir holds a volume's data while the data is being deleted.
	purgeDir = "shoal-trash"
)

// local is a volume whose data is stored in a directory on this machine.
type local struct {
	task.Volume
	name string
}

func (v local) beside(name string) string { return filepath.Join(filepath.Dir(v.Dir), name) }

// hasData reports whether the volume is not empty. A volume that cannot be read is assumed to have data.
func (v local) hasData() bool {
	f, err := os.Open(v.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		// the data directory is missing because the engine is on another machine, or because a rename was interrupted
		return !exists(filepath.Dir(v.Dir))
	}
	if err != nil {
		return true
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return !errors.Is(err, io.EOF)
}

// dataMovedAway reports whether the volume is only the empty directory that remains after its data was moved away.
func (v local) dataMovedAway() bool { return exists(v.beside(leftFile)) && !v.hasData() }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// find looks up a volume in the Docker engine. ok is false if the volume does not exist.
func (a *Agent) find(ctx context.Context, name string) (v local, ok bool, err error) {
	found, err := a.Engine.Volume(ctx, name)
	if errdefs.IsNotFound(err) {
		return v, false, nil
	}
	if err != nil {
		return v, false, err
	}
	v = local{found, name}
	return v, true, v.usable()
}

// create returns the Docker volume with the given name, and creates the volume if it does not exist.
func (a *Agent) create(ctx context.Context, name string, labels map[string]string) (local, error) {
	made, err := a.Engine.CreateVolume(ctx, name, labels)
	if err != nil {
		return local{}, fmt.Errorf("create volume %s: %w", name, err)
	}
	v := local{made, name}
	return v, v.usable()
}

func (a *Agent) createFor(ctx context.Context, prefix, name string) (local, error) {
	return a.create(ctx, prefix+name, map[string]string{ownerLabel: name})
}

func (v local) usable() error {
	if v.Driver != "" {
		return fmt.Errorf("volume %s is not a local directory of the Docker engine: its driver (%s) manages where the data is stored", v.name, v.Driver)
	}
	if _, err := os.Stat(filepath.Dir(v.Dir)); err != nil {
		return fmt.Errorf("the daemon cannot access the files of volume %s; it must run as root on the same host as its Docker engine: %w", v.name, err)
	}
	return nil
}

// checkNotInUse returns an error if a running container uses the volume. The error may be temporary, because the
// container's task may be about to stop.
func (a *Agent) checkNotInUse(ctx context.Context, name string) error {
	users, err := a.Engine.VolumeUsers(ctx, name)
	if err != nil || len(users) == 0 {
		return err
	}
	inUse := errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("volume %s is in use by container %s", name, users[0].Name))
	return api.WithReason(inUse, api.Reason{Code: api.ReasonVolumeInUse, Name: name})
}

// moveDataTo moves the volume's data to the given destination directory, which must be empty or not exist, and
// leaves the volume empty.
func (v local) moveDataTo(to string) error {
	if err := atomicfile.Write(v.beside(leftFile), nil, 0o600); err != nil {
		return err
	}
	if err := moveDir(v.Dir, to); err != nil {
		if v.hasData() {
			// remove the marker for moved data; otherwise a disk that is unmounted later would look as if its
			// data had been moved away
			_ = v.forgetLeft()
		}
		return err
	}
	return errors.Join(os.Mkdir(v.Dir, 0o755), v.forgetRecord(), os.RemoveAll(v.beside(finalFile)))
}

// moveDir renames a directory, replacing an empty destination directory, and returns once the rename is
// synced to disk.
func moveDir(from, to string) error {
	// os.Rename cannot be used because it rejects any existing directory as the destination
	if err := unix.Rename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}

// removeEmpty removes a volume whose data was moved away, unless stopped containers still reference the
// volume. A volume whose disk has been found missing is also kept. The node must remember the missing disk in
// case the volume moves back to this node and the disk is then mounted again.
func (a *Agent) removeEmpty(ctx context.Context, name string) {
	v, ok, err := a.find(ctx, name)
	if err != nil || !ok || v.hasData() {
		return
	}
	lacksDisk := exists(v.beside(unmountedFile))
	if lacksDisk {
		// Delete the volume's metadata record. Otherwise, when the missing disk is mounted again, this node
		// would count as a former home node (primary) of the volume, and such a node gets no replica.
		_ = v.forgetRecord()
	}
	stays := lacksDisk || a.Engine.RemoveVolume(ctx, name) != nil
	if stays && !v.dataMovedAway() {
		// the error can be ignored because no task that uses the volume is scheduled on this node anyway
		_ = atomicfile.Write(v.beside(leftFile), nil, 0o600)
	}
}

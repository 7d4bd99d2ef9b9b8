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

	"shoal/internal/atomicfile"
	"shoal/task"
)

// Copies and restored backups are volumes of the engine, too. So they are on the file system of the
// volume, whose data they become by a rename.
const (
	copyPrefix    = "shoal-copy."
	restorePrefix = "shoal-restore."
	// ownerLabel names the volume that one of these belongs to.
	ownerLabel = "com.shoal.volume"
	// dataDir is the folder in them that becomes the volume's.
	dataDir = "data"
)

// Files beside the data of a volume, which the engine ignores, and removes with it.
const (
	// leftFile says that the data was taken away. An engine keeps a volume while stopped containers have it.
	leftFile = "shoal-left"
	// arrivedFile names the directory that the last activation made the volume's.
	arrivedFile = "shoal-arrived"
	// recordFile has the record of the data.
	recordFile = "shoal-data.json"
	// unmountedFile identifies a disk of the volume that has been missing. Unlike the record, it outlasts a restore.
	unmountedFile = "shoal-unmounted"
	// trashFile describes a volume that is in the trash.
	trashFile = "shoal-trash.json"
	// purgeDir has data while it is being deleted.
	purgeDir = "shoal-trash"
)

// local is a volume whose data is a directory of this machine.
type local struct {
	task.Volume
	name string
}

func (v local) beside(name string) string { return filepath.Join(filepath.Dir(v.Dir), name) }

// hasData reports whether the volume is not empty. One that cannot be read may have data.
func (v local) hasData() bool {
	f, err := os.Open(v.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return !exists(filepath.Dir(v.Dir)) // the engine is on another machine, or a rename was interrupted
	}
	if err != nil {
		return true
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return !errors.Is(err, io.EOF)
}

// left reports whether the volume is only what remains after its data was taken away.
func (v local) left() bool { return exists(v.beside(leftFile)) && !v.hasData() }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// find returns a volume of the engine; ok is false if there is none.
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

// create returns a volume of the engine, which it creates if there is none.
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
		return fmt.Errorf("volume %s is none of the engine's own directories: its driver (%s) says where its data is", v.name, v.Driver)
	}
	if _, err := os.Stat(filepath.Dir(v.Dir)); err != nil {
		return fmt.Errorf("the daemon cannot reach the files of volume %s; it has to run as root beside its engine: %w", v.name, err)
	}
	return nil
}

// unused returns an error if a running container has a volume. A task may be about to stop.
func (a *Agent) unused(ctx context.Context, name string) error {
	users, err := a.Engine.VolumeUsers(ctx, name)
	if err != nil || len(users) == 0 {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("volume %s is in use by container %s", name, users[0].Name))
}

// takeData makes the volume's data the directory to, which is empty or missing, and leaves the volume empty.
func (v local) takeData(to string) error {
	if err := atomicfile.Write(v.beside(leftFile), nil, 0o600); err != nil {
		return err
	}
	if err := moveDir(v.Dir, to); err != nil {
		if v.hasData() {
			_ = v.forgetLeft() // otherwise, a disk that is unmounted later would look like data that has moved
		}
		return err
	}
	return errors.Join(os.Mkdir(v.Dir, 0o755), v.forgetRecord())
}

// moveDir renames a directory over an empty one, and returns when that is on disk.
func moveDir(from, to string) error {
	if err := unix.Rename(from, to); err != nil { // os.Rename refuses any directory as the target
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}

// removeEmpty removes a volume whose data was taken, unless stopped containers still have it. A volume whose disk
// has been missing stays, too: the node has to remember that if the volume returns, and then the disk.
func (a *Agent) removeEmpty(ctx context.Context, name string) {
	v, ok, err := a.find(ctx, name)
	if err != nil || !ok || v.hasData() {
		return
	}
	lacksDisk := exists(v.beside(unmountedFile))
	if lacksDisk {
		_ = v.forgetRecord() // otherwise the disk's return makes this node a former home again, which gets no replica
	}
	stays := lacksDisk || a.Engine.RemoveVolume(ctx, name) != nil
	if stays && !v.left() {
		_ = atomicfile.Write(v.beside(leftFile), nil, 0o600) // no task is sent here anyway
	}
}

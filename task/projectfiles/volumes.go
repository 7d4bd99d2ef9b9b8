package projectfiles

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task"
)

// A folder with written files becomes the data of a volume, and a symlink takes its place. The store keeps these
// volumes in the layout of an engine, so that package volume moves, replicates and restores them like any other.
const (
	volumeDataDir = "_data"
	labelsFile    = "labels.json"
)

// HoldsVolume reports whether a volume belongs into the store and not into the engine.
func (s *Store) HoldsVolume(name string) bool {
	_, found := api.CutProjectFilesName(name)
	return found && s.dir != "" && filepath.Base(name) == name
}

func (s *Store) dataOf(volume string) string { return filepath.Join(s.volumes, volume, volumeDataDir) }

// Volume returns a volume of the store. The error is of kind errdefs.ErrNotFound if the volume does not exist.
func (s *Store) Volume(name string) (task.Volume, error) {
	v := task.Volume{Name: name, Dir: s.dataOf(name)}
	labels, err := os.ReadFile(filepath.Join(s.volumes, name, labelsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return v, errdefs.ErrNotFound.WithMessage("no such volume: " + name)
	}
	_ = json.Unmarshal(labels, &v.Labels) // Damaged labels must not hide the data.
	return v, err
}

// Volumes returns all volumes of the store.
func (s *Store) Volumes() (all []task.Volume, err error) {
	entries, err := os.ReadDir(s.volumes)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	for _, e := range entries {
		v, err := s.Volume(e.Name())
		switch {
		case err == nil:
			all = append(all, v)
		case e.IsDir() && !errdefs.IsNotFound(err):
			return nil, err
		}
	}
	return all, nil
}

// CreateVolume returns a volume of the store, and creates the volume if it does not exist.
func (s *Store) CreateVolume(name string, labels map[string]string) (task.Volume, error) {
	if !s.HoldsVolume(name) {
		return task.Volume{}, fmt.Errorf("%q is not a valid name for a volume of project files", name)
	}
	v, err := s.Volume(name)
	if !errdefs.IsNotFound(err) {
		return v, err
	}
	v.Labels = labels
	encoded, err := json.Marshal(labels)
	if err := errors.Join(err, os.MkdirAll(v.Dir, 0o700)); err != nil {
		return v, err
	}
	return v, errors.Join(atomicfile.Write(filepath.Join(s.volumes, name, labelsFile), encoded, 0o600), atomicfile.SyncDir(s.volumes))
}

// RemoveVolume deletes a volume of the store and its data.
func (s *Store) RemoveVolume(name string) error {
	defer s.publish()
	return removeUnlessMounted(filepath.Join(s.volumes, name))
}

// VolumeAt returns the name of the volume that a container's mount source lies in, or "".
func (s *Store) VolumeAt(source string) string {
	name, _, ok := s.parse(source)
	if !ok {
		return ""
	}
	return s.volumeOf(name)
}

// volumeOf returns the name of the volume that a folder has become, or "".
func (s *Store) volumeOf(folder string) string {
	target, err := os.Readlink(filepath.Join(s.dir, folder))
	if err != nil {
		return ""
	}
	return filepath.Base(filepath.Dir(target))
}

// Adopt turns a folder into a volume. Running containers keep their mounts, because the folder is only renamed.
func (s *Store) Adopt(folder, volume string) error {
	if !isHash(folder) {
		return fmt.Errorf("%q is not the ID of a folder of project files", folder)
	}
	defer s.publish()
	// The engine must not look up a mount source between the rename and the creation of the symlink.
	s.lockWhenIdle(folder)
	defer s.work.Unlock()
	return s.attach(folder, volume, isDir(filepath.Join(s.dir, folder)))
}

// attach makes a folder lead to its volume if that has data. Otherwise the folder becomes the volume if adopt is true,
// and is independent of the volume if not. The caller must hold s.work.
func (s *Store) attach(folder, volume string, adopt bool) error {
	own, data := filepath.Join(s.dir, folder), s.dataOf(volume)
	isLinked := s.volumeOf(folder) != ""
	hasData := s.HoldsVolume(volume) && hasEntries(data)
	if hasData && !isDir(filepath.Join(data, filesDir)) {
		return fmt.Errorf("volume %s has other data than project files: restore one of its own backups", volume)
	}
	if adopt {
		if _, err := s.CreateVolume(volume, nil); err != nil {
			return err
		}
	}
	var err error
	switch {
	case !hasData && !adopt && isLinked:
		return os.Remove(own)
	case !hasData && !adopt:
		return nil
	case isLinked:
		return os.MkdirAll(data, 0o700)
	case !isDir(own):
		err = errors.Join(os.MkdirAll(s.dir, 0o700), os.MkdirAll(data, 0o700))
	case hasData:
		// The volume has come from another node. Collect removes this node's earlier folder unless it has written files.
		err = os.Rename(own, own+"."+api.NewID())
	default:
		err = errors.Join(ignoreMissing(os.Remove(data)), os.Rename(own, data), atomicfile.SyncDir(filepath.Dir(data)))
	}
	if err != nil {
		return err
	}
	s.setWritten(folder, false)
	return setSymlink(own, data)
}

// setSymlink creates or replaces a symlink. The link is relative, so that the data directory can be moved.
func setSymlink(link, target string) error {
	relative, err := filepath.Rel(filepath.Dir(link), target)
	if err := errors.Join(err, ignoreMissing(os.Remove(link))); err != nil {
		return err
	}
	return errors.Join(os.Symlink(relative, link), atomicfile.SyncDir(filepath.Dir(link)))
}

// isDir reports whether a path is a directory, and not a symlink to one.
func isDir(name string) bool {
	info, err := os.Lstat(name)
	return err == nil && info.IsDir()
}

func hasEntries(dir string) bool {
	entries, _ := os.ReadDir(dir) // A directory that does not exist has no entries.
	return len(entries) > 0
}

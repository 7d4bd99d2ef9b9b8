package projectfiles

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// These are the names in the directory of a folder.
const (
	stateFile = "state.json"
	// filesDir has the copy of each version. The manifests are outside it, so no symlink in a copy leads to them.
	filesDir = "files"
	// conflictsDir is inside filesDir. It keeps the written files for which the current copy has no place.
	conflictsDir = "conflicts"
	unpackingDir = "unpacking"
)

// folder holds this node's copies of one project path of one stack.
type folder struct {
	dir string
	// root stays the same directory while a job renames the folder's volume.
	root  *os.Root
	files *os.Root
	state folderState
	// mounted has the paths in files at which the host has another file system; see mountedBelow.
	mounted map[string]bool
}

type folderState struct {
	// Unwritten is true if containers mount the copies only read-only.
	Unwritten bool `json:",omitempty"`
	// Current is the version whose copy receives the files that containers wrote to other copies.
	Current string `json:",omitempty"`
	// Retained is true if no container uses the folder, and the folder remains because it has written files.
	Retained bool `json:",omitempty"`
	Copies   map[string]*copyState
	// Source is the path in the project.
	Source string `json:",omitempty"`
	// Anchor identifies the anchorFile.
	Anchor stamp `json:",omitzero"`
}

type copyState struct {
	// Idle is true if no container has run with this copy since its written files were last carried over.
	Idle bool `json:",omitempty"`
	// Exchanged identifies the files that were carried to or from this copy, as they were at that time.
	Exchanged map[string]stamp `json:",omitempty"`
	// Origins has, for each file that was carried to this copy, the content of the project's file that a container
	// changed. It is "" if the container created the file.
	Origins map[string]string `json:",omitempty"`
	// Mountpoints are the paths that were created for other mounts.
	Mountpoints map[string]bool `json:",omitempty"`
	// Barrier is the Request.Barrier of the copy's containers.
	Barrier string `json:",omitempty"`
}

// withFolder opens a folder for the time of a call.
func withFolder(dir string, do func(*folder) error) (err error) {
	f := &folder{dir: dir}
	if f.root, err = os.OpenRoot(dir); err != nil {
		return err
	}
	defer f.root.Close()
	if f.files, err = f.root.OpenRoot(filesDir); err != nil {
		return err
	}
	defer f.files.Close()
	if err := f.read(stateFile, &f.state); ignoreMissing(err) != nil {
		return err
	}
	if err := f.checkCopies(); err != nil {
		return err
	}
	if f.mounted, err = mountedBelow(filepath.Join(dir, filesDir)); err != nil {
		return err
	}
	return do(f)
}

func (f *folder) read(name string, into any) error {
	file, err := openAs(f.root, name, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := json.NewDecoder(file).Decode(into); err != nil {
		return fmt.Errorf("read %s: %w", filepath.Join(f.dir, name), err)
	}
	return nil
}

func (f *folder) write(name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	dir, err := f.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return atomicfile.Write(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name), data, 0o600)
}

func (f *folder) save() error { return f.write(stateFile, f.state) }

func (f *folder) manifest(version string) (m manifest, err error) {
	err = f.read(version+".json", &m)
	return m, err
}

func (f *folder) versions() []string { return slices.Sorted(maps.Keys(f.state.Copies)) }

// provide makes sure that a version has a copy.
func (f *folder) provide(version string, r Request) error {
	// An idle copy with written files is unpacked again, because the application may have deleted these files since.
	if c := f.state.Copies[version]; c != nil && (!c.Idle || len(c.Exchanged) == 0 || f.hasMounts(version)) {
		return f.restore(version, r)
	}
	if err := f.files.RemoveAll(unpackingDir); err != nil {
		return err
	}
	u := unpacker{root: f.files, to: unpackingDir, ids: r.IDs, wanted: func(string) bool { return true }}
	if err := u.unpack(r.writeArchive); err != nil {
		return errors.Join(err, f.files.RemoveAll(unpackingDir))
	}
	if err := errors.Join(u.flush(), f.remove(version), f.write(version+".json", u.manifest)); err != nil {
		return err
	}
	if err := f.files.Rename(unpackingDir, version); err != nil {
		return err
	}
	put(&f.state.Copies, version, &copyState{Idle: true, Barrier: r.Barrier})
	return f.save()
}

// restore unpacks the project's files that were hidden by a written file which has been deleted since. It unpacks
// everything if the whole copy has been deleted.
func (f *folder) restore(version string, r Request) error {
	c := f.state.Copies[version]
	isMissing := func(name string) bool {
		_, err := f.files.Lstat(path.Join(version, name))
		return errors.Is(err, fs.ErrNotExist)
	}
	everything, missing := isMissing("."), map[string]bool{}
	for name := range c.Origins {
		if isMissing(name) && (everything || !isMissing(path.Dir(name))) {
			missing[name] = true
			delete(c.Origins, name)
		}
	}
	if !everything && len(missing) == 0 {
		return nil
	}
	u := unpacker{root: f.files, to: version, ids: r.IDs, wanted: func(name string) bool { return everything || missing[name] }}
	if err := u.unpack(r.writeArchive); err != nil {
		return err
	}
	return f.save()
}

// remove deletes a copy. The state is saved first, so that a half-deleted copy is never used.
func (f *folder) remove(version string) error {
	if f.state.Copies[version] != nil {
		delete(f.state.Copies, version)
		if err := f.save(); err != nil {
			return err
		}
	}
	return errors.Join(f.files.RemoveAll(version), f.root.RemoveAll(version+".json"))
}

// addMountpoints creates the paths at which other mounts lie inside a copy, because the engine cannot create them in a
// read-only mount. Errors are left to the engine, which reports them with the mount.
func (f *folder) addMountpoints(version string, nested []Mountpoint) error {
	if len(nested) == 0 {
		return nil
	}
	root, err := f.files.OpenRoot(version)
	if err != nil {
		return fmt.Errorf("mount something inside it: %w", err)
	}
	defer root.Close()
	c := f.state.Copies[version]
	for _, m := range nested {
		for name := m.Path; name != "."; name = path.Dir(name) {
			if _, err := root.Lstat(name); errors.Is(err, fs.ErrNotExist) {
				put(&c.Mountpoints, name, true)
			}
		}
		if !m.IsFile {
			_ = root.MkdirAll(m.Path, 0o755)
			continue
		}
		_ = root.MkdirAll(path.Dir(m.Path), 0o755)
		if file, err := root.OpenFile(m.Path, os.O_CREATE|os.O_EXCL, 0o644); err == nil {
			_ = file.Close()
		}
	}
	return f.save()
}

// activate makes a version the current one, and gives its copy everything that containers wrote to the other copies.
func (f *folder) activate(version string) error {
	if f.state.Copies[version] == nil {
		return fmt.Errorf("%s no longer has the container's version of the files", f.dir)
	}
	previous := f.state.Current
	if previous != version && f.state.Copies[previous] != nil {
		if err := f.carry(previous, version); err != nil {
			return err
		}
	}
	f.state.Current, f.state.Retained = version, false
	f.state.Copies[version].Idle = false
	for _, other := range f.versions() {
		if other != version && other != previous && !f.state.Copies[other].Idle {
			if err := f.carry(other, version); err != nil {
				return err
			}
		}
	}
	return errors.Join(f.save(), f.linkCurrent())
}

// collect carries over the last writes of stopped containers, and removes the copies that no container uses. running
// has an entry for each version that a container uses. collect reports whether the whole folder can be removed.
func (f *folder) collect(running map[string]bool) (unused bool, err error) {
	if f.state.Retained && len(running) == 0 {
		return false, nil
	}
	for _, version := range f.versions() {
		// After a failed update, the earlier version still runs.
		if running[version] && (!running[f.state.Current] || f.state.Copies[version].Idle) {
			if err := f.activate(version); err != nil {
				return false, err
			}
		}
	}
	for _, version := range f.versions() {
		if version == f.state.Current || running[version] {
			continue
		}
		if err := f.retire(version); err != nil {
			return false, err
		}
		if _, used := running[version]; !used && !f.hasMounts(version) {
			if err := f.remove(version); err != nil {
				return false, err
			}
		}
	}
	if len(running) > 0 || len(f.mounted) > 0 {
		return false, nil
	}
	if written, err := f.hasWrittenFiles(); err != nil || !written {
		return err == nil, err
	}
	f.state.Retained = true
	return false, f.save()
}

// retire carries the written files of a copy without running containers over to the current copy.
func (f *folder) retire(version string) error {
	c := f.state.Copies[version]
	if c.Idle {
		return nil
	}
	if err := f.carry(version, f.state.Current); err != nil {
		return err
	}
	c.Idle = true
	return f.save()
}

func (f *folder) hasConflicts() bool {
	_, err := f.files.Lstat(conflictsDir)
	return err == nil
}

func (f *folder) hasWrittenFiles() (bool, error) {
	if f.state.Current == "" {
		// Files without a record remain if the state file was lost. Nothing shows that they can be deleted.
		entries, err := fs.ReadDir(f.files.FS(), ".")
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != unpackingDir }), err
	}
	written := f.hasConflicts()
	err := f.scan(f.state.Current, func(e scanned) error {
		written = written || e.written && !e.info.IsDir()
		return nil
	})
	return written, err
}

// put sets an entry of a map that may be nil.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

// Package projectfiles keeps the files that Compose projects mount into containers on a node's disk. Each version of a
// project path has its own copy, and what containers write to one copy is carried over to the next. See DESIGN.md.
package projectfiles

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Store manages the copies in one directory. It is safe for concurrent use.
type Store struct {
	// dir has the folders. See volumes.go and arrival.go for the other two directories.
	dir, volumes, arrivals string
	// changed tells Watch to search the folders again.
	changed notify.Chan
	// blobs has the archives that the node has downloaded. downloaded wakes CollectDownloads.
	blobs      *content.Store
	downloaded notify.Chan

	// work serializes all changes on disk.
	work sync.Mutex

	mu sync.Mutex
	// held counts, for each folder, the containers that are being created or started.
	held map[string]int
	// released has the folders that were held at some time since the last call of BeginCollect.
	released map[string]bool
	// idle is signaled when a folder is no longer held.
	idle *sync.Cond
	// written has the folders that have written files, and have not become volumes.
	written map[string]bool
	report  func(folders []string)
	// versions remembers the results of resolve, which has to read a whole archive.
	versions map[string]string
}

// New returns a store in a directory, which must be an absolute path. The directory is created when it is first needed.
func New(dir string) *Store {
	s := &Store{dir: dir, changed: notify.NewChan(), held: map[string]int{}, released: map[string]bool{}, written: map[string]bool{}}
	s.versions = map[string]string{}
	s.downloaded = notify.NewChan()
	s.blobs = content.New("", content.Options{})
	if dir != "" {
		s.blobs = content.New(filepath.Join(filepath.Dir(dir), content.Dir, filepath.Base(dir)), content.Options{IsCache: true})
		s.volumes = dir + "-volumes"
		s.arrivals = dir + "-arrivals"
	}
	s.idle = sync.NewCond(&s.mu)
	return s
}

// Dirs returns the directories in which the store keeps the files of containers.
func (s *Store) Dirs() []string { return []string{s.dir, s.volumes, s.arrivals} }

// Request describes the files that one mount of a container needs.
type Request struct {
	// Folder is the api.ProjectFolder. Mounts with the same folder share their files.
	Folder string
	// Volume is the api.ProjectFilesName, or "" if the files cannot become a volume.
	Volume string
	// IsHome is true if this node is the volume's home node. Arriving is true if the data is not here yet.
	IsHome, Arriving bool
	// Barrier, unless it is "", keeps out the files that containers without the same barrier wrote; see api.FileBarrier.
	Barrier string
	Mount   api.ProjectMount
	Archive []Part
	// Parts is the archive in a saved request for an arrival that has no Archive.
	Parts [][]byte `json:",omitempty"`
	IDs   IDMap
	// Nested lists the container's other mounts that lie inside this one.
	Nested []Mountpoint

	// Store.resolve sets these fields. version is the name of the request's copy.
	version string
	blobs   *content.Store
}

// Mountpoint is a path below a mounted directory at which something else is mounted.
type Mountpoint struct {
	Path   string
	IsFile bool
}

// Copy is a file or directory that is ready to be mounted.
type Copy struct {
	Path string
	// Warning is empty unless written files hide newer files of the project, or had to be set aside.
	Warning api.Note
}

// Prepare unpacks an archive, unless the node has that version already. The caller must call release, also after an
// error, once the container exists or its creation has failed.
func (s *Store) Prepare(r Request) (made Copy, release func(), err error) {
	release = s.hold(r.Folder)
	if r, err = s.resolve(r); err != nil {
		return made, release, err
	}
	s.work.Lock()
	defer s.work.Unlock()
	if r.Arriving {
		made, err = s.prepareArrival(r)
	} else {
		made, err = s.prepare(r)
	}
	return made, release, err
}

// prepare provides a version in the path's folder. The caller must hold s.work.
func (s *Store) prepare(r Request) (Copy, error) {
	if err := s.attach(r.Folder, r.Volume, r.IsHome); err != nil {
		return Copy{}, err
	}
	return prepareIn(filepath.Join(s.dir, r.Folder), r)
}

func prepareIn(dir string, r Request) (Copy, error) {
	version := r.version
	made := Copy{Path: filepath.Join(dir, filesDir, version)}
	if err := os.MkdirAll(filepath.Join(dir, filesDir), 0o700); err != nil {
		return made, err
	}
	err := withFolder(dir, func(f *folder) error {
		f.state.Unwritten, f.state.Retained = r.Mount.Unwritten, false
		f.state.Source = r.Mount.Source
		if err := f.adjustToTransfer(); err != nil {
			return err
		}
		if err := f.provide(version, r); err != nil {
			return err
		}
		if err := f.addMountpoints(version, r.Nested); err != nil {
			return err
		}
		hidden, err := f.hidden(version)
		made.Warning = warning(r.Mount.Source, made.Path, hidden, f.hasConflicts())
		return err
	})
	return made, err
}

// isHash reports whether a name has the form of a version or of a folder's ID.
func isHash(name string) bool { return len(name) == 24 && strings.Trim(name, "0123456789abcdef") == "" }

// folderID returns the ID in the name of a folder, of a folder that a volume has replaced, or of an arrival.
func folderID(name string) string {
	id, _, _ := strings.Cut(name, ".")
	return id
}

// namedFiles is the number of hidden files that a warning names.
const namedFiles = 3

func warning(source, dir string, hidden []string, conflicts bool) api.Note {
	var texts []string
	var code api.ReasonCode
	if len(hidden) > 0 {
		code = api.ReasonHiddenFiles
		var names []string
		for _, name := range hidden[:min(len(hidden), namedFiles)] {
			names = append(names, path.Join(source, name))
		}
		if more := len(hidden) - len(names); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		texts = append(texts, fmt.Sprintf("%sa container has changed %s on this node, and deployments keep such changes. To use the project's "+
			"version, delete the changed file (%s) and restart the service, or mount %s read-only in all services",
			api.HiddenFilesNotice, strings.Join(names, ", "), filepath.Join(dir, hidden[0]), source))
	}
	if conflicts {
		code = cmp.Or(code, api.ReasonFileConflicts)
		texts = append(texts, fmt.Sprintf("some files that containers wrote to %s conflict with other files, and are kept in %s on this node",
			source, filepath.Join(filepath.Dir(dir), conflictsDir)))
	}
	return api.Note{Text: strings.Join(texts, "; "), Code: code}
}

// InUse reports whether this node has any project files.
func (s *Store) InUse() bool {
	return hasEntries(s.dir) || hasEntries(s.arrivals)
}

// Activate carries the files that containers wrote over to the copies among a container's mount sources. It is called
// just before the container starts, when the task that it replaces has usually stopped. The caller must call release,
// also after an error, once the container has started.
func (s *Store) Activate(sources []string) (release func(), err error) {
	var releases []func()
	for _, source := range sources {
		if name, version, ok := s.parse(source); ok {
			releases = append(releases, s.hold(name))
			err = errors.Join(err, s.activate(source, name, version))
		}
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}, err
}

func (s *Store) activate(source, name, version string) error {
	defer s.changed.Notify()
	s.work.Lock()
	defer s.work.Unlock()
	if err := s.finishArrival(source); err != nil {
		return err
	}
	return withFolder(filepath.Join(s.dir, name), func(f *folder) error {
		if err := f.adjustToTransfer(); err != nil {
			return err
		}
		return f.activate(version)
	})
}

// BeginCollect must be called before the containers are listed for Collect.
func (s *Store) BeginCollect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.released)
}

// Collect removes the copies that no container uses, but never a file that a container wrote. running has the mount
// sources of all containers, and says for each source whether one of its containers runs.
func (s *Store) Collect(running map[string]bool) error {
	entries, err := os.ReadDir(s.dir)
	if ignoreMissing(err) != nil {
		return err
	}
	defer s.publish()
	versions := map[string]map[string]bool{}
	for source, runs := range running {
		if name, version, ok := s.parse(source); ok {
			used := versions[name]
			put(&used, version, runs || used[version])
			versions[name] = used
		}
	}
	failed := s.collectArrivals(running)
	for _, e := range entries {
		failed = errors.Join(failed, s.collect(e.Name(), versions[folderID(e.Name())]))
	}
	return failed
}

// collect does the work of Collect for one folder. running has an entry for each version that a container uses.
func (s *Store) collect(name string, running map[string]bool) error {
	s.work.Lock()
	defer s.work.Unlock()
	dir, isVolume := filepath.Join(s.dir, name), s.volumeOf(name) != ""
	isRunning := slices.Contains(slices.Collect(maps.Values(running)), true)
	switch {
	case s.isBusy(folderID(name)):
		return nil // The list of containers may be out of date.
	case !hasEntries(dir) && len(running) == 0:
		return ignoreMissing(os.Remove(dir))
	case isVolume && !isRunning:
		return nil // A job may be sending or replacing the volume.
	case name != folderID(name) && isRunning:
		return nil // The container may have started before a volume replaced this folder.
	}
	return withFolder(dir, func(f *folder) error {
		unused, err := f.collect(running)
		if !unused {
			return err
		}
		s.setWritten(name, false)
		return os.RemoveAll(dir)
	})
}

// parse returns the folder and the version of a mount source.
func (s *Store) parse(source string) (name, version string, ok bool) {
	below, ok := strings.CutPrefix(filepath.ToSlash(source), filepath.ToSlash(s.dir)+"/")
	if arrival, rest, isArrival := s.arrivalOf(source); isArrival {
		below, ok = folderID(arrival)+"/"+rest, true
	}
	parts := strings.Split(below, "/")
	if !ok || len(parts) != 3 || parts[1] != filesDir || !isHash(parts[0]) {
		return "", "", false
	}
	return parts[0], parts[2], true
}

// lockWhenIdle takes s.work at a moment when no container of a folder is being created or started.
func (s *Store) lockWhenIdle(name string) {
	for {
		s.work.Lock()
		s.mu.Lock()
		if s.held[name] == 0 {
			s.mu.Unlock()
			return
		}
		s.work.Unlock()
		s.idle.Wait()
		s.mu.Unlock()
	}
}

func (s *Store) hold(name string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held[name]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.released[name] = true
		s.held[name]--
		if s.held[name] == 0 {
			delete(s.held, name)
			s.idle.Broadcast()
		}
	}
}

func (s *Store) isBusy(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[name] > 0 || s.released[name]
}

// Package projectfiles keeps the files that Compose projects mount into containers on a node's disk. Each version of a
// project path has its own copy, and what containers write to one copy is carried over to the next. See DESIGN.md.
package projectfiles

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"shoal/cluster/api"
)

// Store manages the copies in one directory. It is safe for concurrent use.
type Store struct {
	dir string

	// work serializes all changes on disk.
	work sync.Mutex

	mu sync.Mutex
	// held counts, for each folder, the containers that are being created or started.
	held map[string]int
	// released has the folders that were held at some time since the last call of BeginCollect.
	released map[string]bool
}

// New returns a store in a directory, which must be an absolute path. The directory is created when it is first needed.
func New(dir string) *Store {
	return &Store{dir: dir, held: map[string]int{}, released: map[string]bool{}}
}

// Request describes the files that one mount of a container needs.
type Request struct {
	// Owner identifies the stack or service. Mounts with the same owner and source share their files.
	Owner string
	Mount api.ProjectMount
	Parts [][]byte
	IDs   IDMap
	// Nested lists the container's other mounts that lie inside this one.
	Nested []Mountpoint
}

// Mountpoint is a path below a mounted directory at which something else is mounted.
type Mountpoint struct {
	Path   string
	IsFile bool
}

// Copy is a file or directory that is ready to be mounted.
type Copy struct {
	Path string
	// Warning is "" unless written files hide newer files of the project, or had to be set aside.
	Warning string
}

// Prepare unpacks an archive, unless the node has that version already. The caller must call release, also after an
// error, once the container exists or its creation has failed.
func (s *Store) Prepare(r Request) (_ Copy, release func(), err error) {
	key := fmt.Appendf(nil, "%q %q %q %t", r.Owner, r.Mount.Preview, r.Mount.Source, r.Mount.Unwritten)
	name := fmt.Sprintf("%.12x", sha256.Sum256(key))
	hash := sha256.New()
	fmt.Fprintln(hash, r.IDs)
	for _, part := range r.Parts {
		hash.Write(part)
	}
	version := fmt.Sprintf("%.12x", hash.Sum(nil))
	made := Copy{Path: filepath.Join(s.dir, name, filesDir, version)}
	release = s.hold(name)
	err = s.change(name, func(f *folder) error {
		f.state.Unwritten, f.state.Retained = r.Mount.Unwritten, false
		if err := f.provide(version, r.Parts, r.IDs); err != nil {
			return err
		}
		if err := f.addMountpoints(version, r.Nested); err != nil {
			return err
		}
		hidden, err := f.hidden(version)
		made.Warning = warning(r.Mount.Source, made.Path, hidden, f.hasConflicts())
		return err
	})
	return made, release, err
}

// namedFiles is the number of hidden files that a warning names.
const namedFiles = 3

func warning(source, dir string, hidden []string, conflicts bool) string {
	var texts []string
	if len(hidden) > 0 {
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
		texts = append(texts, fmt.Sprintf("some files that containers wrote to %s conflict with other files, and are kept in %s on this node",
			source, filepath.Join(filepath.Dir(dir), conflictsDir)))
	}
	return strings.Join(texts, "; ")
}

// InUse reports whether this node has any project files.
func (s *Store) InUse() bool {
	entries, _ := os.ReadDir(s.dir) // The directory does not exist before its first use.
	return len(entries) > 0
}

// Activate carries the files that containers wrote over to the copies among a container's mount sources. It is called
// just before the container starts, when the task that it replaces has usually stopped. The caller must call release,
// also after an error, once the container has started.
func (s *Store) Activate(sources []string) (release func(), err error) {
	var releases []func()
	for _, source := range sources {
		if name, version, ok := s.parse(source); ok {
			releases = append(releases, s.hold(name))
			err = errors.Join(err, s.change(name, func(f *folder) error { return f.activate(version) }))
		}
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}, err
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
	if err != nil {
		return ignoreMissing(err)
	}
	versions := map[string]map[string]bool{}
	for source, runs := range running {
		if name, version, ok := s.parse(source); ok {
			used := versions[name]
			put(&used, version, runs)
			versions[name] = used
		}
	}
	var failed error
	for _, e := range entries {
		failed = errors.Join(failed, s.change(e.Name(), func(f *folder) error {
			if s.isBusy(e.Name()) {
				return nil // The list of containers may be out of date.
			}
			unused, err := f.collect(versions[e.Name()])
			if unused {
				return os.RemoveAll(f.dir)
			}
			return err
		}))
	}
	return failed
}

func (s *Store) parse(source string) (name, version string, ok bool) {
	below, ok := strings.CutPrefix(filepath.ToSlash(source), filepath.ToSlash(s.dir)+"/")
	parts := strings.Split(below, "/")
	if !ok || len(parts) != 3 || parts[1] != filesDir || !filepath.IsLocal(parts[0]) {
		return "", "", false
	}
	return parts[0], parts[2], true
}

func (s *Store) change(name string, do func(*folder) error) error {
	s.work.Lock()
	defer s.work.Unlock()
	f, err := openFolder(filepath.Join(s.dir, name))
	if err != nil {
		return err
	}
	defer f.files.Close()
	return do(f)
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
		}
	}
}

func (s *Store) isBusy(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[name] > 0 || s.released[name]
}

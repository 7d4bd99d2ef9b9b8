package docker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
)

// Secrets and configs are files in memory: a tmpfs of the host has a directory for each
// task, and each of its files is mounted into the task's container. They exist for as
// long as the container, so that it can be restarted at any time, even without a
// daemon. After a reboot they are gone: the container cannot start, and its task is
// replaced, unless RestoreFiles gets them from a state that the node kept.

// file is a secret or config as it appears in a container.
type file struct {
	target   string
	uid, gid int
	mode     os.FileMode
	writable bool // in the container
	data     []byte
}

// compileFiles returns the files of a task. spec is the container's, with its
// placeholders expanded. Errors name files, but never quote them.
func compileFiles(s *api.NodeState, a *api.Assignment, spec *swarm.ContainerSpec, values *api.Placeholders) ([]file, error) {
	x := fileSource{state: s, spec: spec, values: values}
	var files []file
	add := func(kind api.Kind, id, name, target, uid, gid string, mode os.FileMode) error {
		data, err := x.expanded(kind, id, name)
		if err != nil {
			return err
		}
		f := file{target: target, mode: mode.Perm(), data: data}
		if f.uid, f.gid, err = owner(uid, gid); err != nil {
			return refuse("%s %s: %v", kind, name, err)
		}
		files = append(files, f)
		return nil
	}
	for _, r := range spec.Secrets {
		if r.File == nil {
			return nil, refuse("secret %s: no target", r.SecretName)
		}
		if err := add(api.KindSecret, r.SecretID, r.SecretName, api.SecretPath(r.File.Name), r.File.UID, r.File.GID, r.File.Mode); err != nil {
			return nil, err
		}
	}
	for _, r := range spec.Configs {
		if r.File == nil {
			return nil, refuse("config %s: only files are supported as a target", r.ConfigName)
		}
		if err := add(api.KindConfig, r.ConfigID, r.ConfigName, api.ConfigPath(r.File.Name), r.File.UID, r.File.GID, r.File.Mode); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func owner(uid, gid string) (u, g int, err error) {
	for _, id := range []struct {
		text string
		to   *int
	}{{uid, &u}, {gid, &g}} {
		if id.text == "" {
			continue // root
		}
		n, err := strconv.ParseUint(id.text, 10, 31)
		if err != nil {
			return 0, 0, fmt.Errorf("owner %q is not a number", id.text)
		}
		*id.to = int(n)
	}
	return u, g, nil
}

// fileSource provides the data of a task's files.
type fileSource struct {
	state  *api.NodeState
	spec   *swarm.ContainerSpec
	values *api.Placeholders
}

// raw returns a file's data as the user wrote it.
func (x *fileSource) raw(kind api.Kind, id, name string) (*api.File, []byte, error) {
	f := x.state.Files[id]
	if f == nil || f.Of != kind {
		return nil, nil, refuse("%s not found: %s", kind, name)
	}
	data, ok := f.Join(func(id string) (*api.Chunk, bool) { p := x.state.Pieces[id]; return p, p != nil })
	if !ok {
		return nil, nil, refuse("%s %s is incomplete", kind, name)
	}
	return f, data, nil
}

// expanded returns a file's data with its template expanded.
func (x *fileSource) expanded(kind api.Kind, id, name string) ([]byte, error) {
	f, data, err := x.raw(kind, id, name)
	if err != nil {
		return nil, err
	}
	if t := f.Spec.Templating; t == nil || t.Name == "" {
		return data, nil
	}
	data, err = x.values.Expand(data, api.Sources{
		Secret: func(target string) (string, error) {
			for _, r := range x.spec.Secrets {
				if r.File != nil && r.File.Name == target {
					return x.text(api.KindSecret, r.SecretID, r.SecretName)
				}
			}
			return "", api.Missing(api.KindSecret, target)
		},
		Config: func(target string) (string, error) {
			for _, r := range x.spec.Configs {
				if r.File != nil && r.File.Name == target {
					return x.text(api.KindConfig, r.ConfigID, r.ConfigName)
				}
			}
			return "", api.Missing(api.KindConfig, target)
		},
		Env: func(name string) string {
			for _, e := range x.spec.Env {
				if k, v, ok := strings.Cut(e, "="); ok && k == name {
					return v
				}
			}
			return ""
		},
	})
	if err != nil {
		return nil, refuse("%s %s: %v", kind, name, err)
	}
	return data, nil
}

// text returns another file for use in a template: the data as written, as in Swarm.
func (x *fileSource) text(kind api.Kind, id, name string) (string, error) {
	_, data, err := x.raw(kind, id, name)
	return string(data), err
}

// fileStore holds the files of tasks on this host.
type fileStore struct {
	dir     string // "" if there are none
	prepare func(dir string) error

	mu       sync.Mutex
	creating map[string]bool // tasks whose container is being created
	touched  map[string]bool // tasks for which that ended since the last sweep began
}

// newFileStore returns a store in a directory, which prepare creates if it is missing.
func newFileStore(dir string, prepare func(dir string) error) *fileStore {
	return &fileStore{dir: dir, prepare: prepare, creating: map[string]bool{}, touched: map[string]bool{}}
}

// onDisk creates a directory whose files survive a start of the host.
func onDisk(dir string) error { return os.MkdirAll(dir, 0o700) }

// put writes the files of a task and returns their mounts. The caller must call created, whether
// or not it then creates a container.
func (fs *fileStore) put(taskID string, files []file) ([]mount.Mount, error) {
	if len(files) == 0 {
		return nil, nil
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.creating[taskID] = true
	if err := fs.prepare(fs.dir); err != nil {
		return nil, fmt.Errorf("prepare a directory for the task's files: %w", err)
	}
	dir, err := filepath.Abs(filepath.Join(fs.dir, taskID)) // engines refuse relative paths
	if err != nil {
		return nil, err
	}
	// An earlier attempt may have left incomplete or different files.
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, fmt.Errorf("prepare a directory for the task's files: %w", err)
	}
	mounts := make([]mount.Mount, len(files))
	for i, f := range files {
		name := filepath.Join(dir, strconv.Itoa(i))
		if err := writeFile(name, f); err != nil {
			_ = os.RemoveAll(dir)
			return nil, fmt.Errorf("write the file for %s: %w", f.target, err)
		}
		mounts[i] = mount.Mount{Type: mount.TypeBind, Source: name, Target: f.target, ReadOnly: !f.writable}
	}
	return mounts, nil
}

// created says that the task's container is in the engine's lists from now on, if there is one.
func (fs *fileStore) created(taskID string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.creating[taskID] {
		delete(fs.creating, taskID)
		fs.touched[taskID] = true
	}
}

// writeFile sets the file's owner before it makes the file readable for others.
func writeFile(name string, f file) error {
	if err := atomicfile.Write(name, f.data, 0o600); err != nil {
		return err
	}
	return errors.Join(os.Chown(name, f.uid, f.gid), os.Chmod(name, f.mode))
}

// label sets the SELinux label of a task's files.
func (fs *fileStore) label(taskID, label string) error {
	dir := filepath.Join(fs.dir, taskID)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("label the task's files: %w", err)
	}
	for _, f := range entries {
		if err := setLabel(filepath.Join(dir, f.Name()), label); err != nil {
			return fmt.Errorf("label the task's files for SELinux: %w", err)
		}
	}
	return nil
}

// drop removes the files of a task.
func (fs *fileStore) drop(taskID string) {
	if taskID == "" || fs.dir == "" {
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	_ = os.RemoveAll(filepath.Join(fs.dir, taskID)) // the next sweep removes what remains
}

// clear removes everything.
func (fs *fileStore) clear() error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return removeTmpfs(fs.dir)
}

// begin returns the tasks that have files. It must be called before containers are
// listed.
func (fs *fileStore) begin() []string {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	clear(fs.touched)
	entries, err := os.ReadDir(fs.dir)
	if err != nil {
		return nil // there are none
	}
	var tasks []string
	for _, e := range entries {
		tasks = append(tasks, e.Name())
	}
	return tasks
}

// sweep removes the files of those tasks that have no container. Those that got one since begin,
// or are about to, are skipped: the list of containers may lack it.
func (fs *fileStore) sweep(tasks []string, has func(taskID string) bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, id := range tasks {
		if !fs.creating[id] && !fs.touched[id] && !has(id) {
			_ = os.RemoveAll(filepath.Join(fs.dir, id))
		}
	}
}

// lost reports whether an engine's error means that a container's files are gone.
func (fs *fileStore) lost(err error) bool {
	text := err.Error()
	return strings.Contains(text, fs.dir+"/") &&
		(strings.Contains(text, "bind source path does not exist") || strings.Contains(text, "no such file or directory"))
}

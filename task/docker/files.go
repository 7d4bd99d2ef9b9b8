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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// Secrets and configs are kept as in-memory files. A tmpfs on the host has a directory for each task, and
// each file in that directory is mounted into the task's container. The files exist for as long as the
// container exists, so that the container can be restarted at any time, even if the shoal daemon is not
// running. The files are lost in a reboot. The container then cannot start and its task is replaced, unless
// RestoreFiles recreates the files from state that the node has saved.

// file is a secret or config as it appears in a container.
type file struct {
	target   string
	uid, gid int
	mode     os.FileMode
	writable bool // whether the container may write to the file
	data     []byte
}

// compileFiles returns the secret and config files of a task. spec is the container spec with its template
// placeholders expanded. Errors name a file but never include its content.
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
			continue // an empty ID means root
		}
		n, err := strconv.ParseUint(id.text, 10, 31)
		if err != nil {
			return 0, 0, fmt.Errorf("owner %q is not a number", id.text)
		}
		*id.to = int(n)
	}
	return u, g, nil
}

// fileSource provides the data of a task's secrets and configs.
type fileSource struct {
	state  *api.NodeState
	spec   *swarm.ContainerSpec
	values *api.Placeholders
}

// raw returns the data of a secret or config as the user wrote it, without template expansion.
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

// expanded returns the data of a secret or config with its template expanded.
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

// text returns the data of another secret or config that a template refers to. As in Swarm, that data is not
// itself expanded as a template.
func (x *fileSource) text(kind api.Kind, id, name string) (string, error) {
	_, data, err := x.raw(kind, id, name)
	return string(data), err
}

// fileStore manages the files on this host that are mounted into task containers.
type fileStore struct {
	dir     string // "" if the store is disabled
	prepare func(dir string) error

	mu       sync.Mutex
	creating map[string]bool // tasks whose container is being created
	touched  map[string]bool // tasks whose container creation finished since the last sweep began
}

// newFileStore returns a file store in dir. The function prepare creates the directory if it is missing.
func newFileStore(dir string, prepare func(dir string) error) *fileStore {
	return &fileStore{dir: dir, prepare: prepare, creating: map[string]bool{}, touched: map[string]bool{}}
}

// onDisk creates a directory whose files survive a reboot of the host.
func onDisk(dir string) error { return os.MkdirAll(dir, 0o700) }

// put writes the files of a task to the host and returns the mounts for these files. Afterwards the caller
// must call fileStore.created, whether or not the caller has created a container.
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

// created marks the end of an attempt to create a task's container. From now on, the container appears in the
// engine's container list if it exists.
func (fs *fileStore) created(taskID string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.creating[taskID] {
		delete(fs.creating, taskID)
		fs.touched[taskID] = true
	}
}

// writeFile writes a file for a container. It sets the file's owner before it makes the file readable by other users.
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
	_ = os.RemoveAll(filepath.Join(fs.dir, taskID)) // if this fails, the next sweep removes the remaining files
}

// clear removes the files of all tasks.
func (fs *fileStore) clear() error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return removeTmpfs(fs.dir)
}

// begin starts a sweep for unused files and returns the IDs of the tasks that have files. It must be called
// before the containers are listed.
func (fs *fileStore) begin() []string {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	clear(fs.touched)
	entries, err := os.ReadDir(fs.dir)
	if err != nil {
		return nil // no task has files
	}
	var tasks []string
	for _, e := range entries {
		tasks = append(tasks, e.Name())
	}
	return tasks
}

// sweep removes the files of tasks that have no container. It skips tasks whose container was created after
// the call to begin or is still being created, because the container list may not include these containers.
func (fs *fileStore) sweep(tasks []string, has func(taskID string) bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, id := range tasks {
		if !fs.creating[id] && !fs.touched[id] && !has(id) {
			_ = os.RemoveAll(filepath.Join(fs.dir, id))
		}
	}
}

// lost reports whether an engine error means that the files mounted into a container no longer exist on the host.
func (fs *fileStore) lost(err error) bool {
	text := err.Error()
	return strings.Contains(text, fs.dir+"/") &&
		(strings.Contains(text, "bind source path does not exist") || strings.Contains(text, "no such file or directory"))
}

package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task"
)

// A host path is restored like a volume: the files are written to a staging directory on the same file system, and then
// renamed into place. The files that were there before are never deleted.

const (
	// stagingName is the name of the staging directory inside a mount point. Beside any other path, it is the prefix of that name.
	stagingName = ".shoal-restore"
	// fileNameFile has the name of the restored file, if the host path is not a directory.
	fileNameFile = "file"
	// clearedFile says that the earlier entries of a mount point have been set aside.
	clearedFile = "cleared"
)

// staging is the place where the restored files of a host path wait.
type staging struct {
	path string // the host path, without symbolic links
	dir  string
	// isMountPoint is true if the path cannot be renamed, so that its entries have to be.
	isMountPoint bool
}

func (a *Agent) stagingOf(hostPath string) staging {
	s := staging{path: a.resolveHostPath(hostPath)}
	s.dir = filepath.Join(filepath.Dir(s.path), stagingName+"."+filepath.Base(s.path))
	if info, err := os.Stat(s.path); err == nil && info.IsDir() && (local{Volume: task.Volume{Dir: s.path}}).look().Mounted {
		s.dir, s.isMountPoint = filepath.Join(s.path, stagingName), true
	}
	return s
}

func (a *Agent) resolveHostPath(hostPath string) string {
	if a.HostPath != nil {
		hostPath = a.HostPath(hostPath)
	}
	if resolved, err := filepath.EvalSymlinks(hostPath); err == nil {
		return resolved
	}
	return hostPath
}

func (s staging) file(name string) string { return filepath.Join(s.dir, name) }

// stageHostPath restores a snapshot for a host path. A path inside another restored path goes into that path's files.
func (a *Agent) stageHostPath(v api.JobVolume, version string, read snapshotReader) (err error) {
	if v.Within != "" {
		return a.stagingOf(v.Within).insert(strings.TrimPrefix(v.HostPath, v.Within), read)
	}
	s := a.stagingOf(v.HostPath)
	if why := a.Disks.loss(v.HostPath, mountTable()); why != "" {
		return fmt.Errorf("restore host path %s: %s", v.HostPath, why)
	}
	if err := errors.Join(os.RemoveAll(s.dir), os.MkdirAll(filepath.Dir(s.dir), 0o755), os.MkdirAll(s.file(dataDir), 0o700)); err != nil {
		return err
	}
	from, err := read(s.file(dataDir))
	if err == nil && from.File != "" {
		err = atomicfile.Write(s.file(fileNameFile), []byte(from.File), 0o600)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(s.dir))
	}
	return atomicfile.Write(s.file(versionFile), []byte(version), 0o600)
}

// insert replaces a part of the staged files with a snapshot. The staged files may have symbolic links to anywhere, so
// all steps are confined to the staging directory.
func (s staging) insert(below string, read snapshotReader) error {
	const nested = "nested"
	if err := errors.Join(os.RemoveAll(s.file(nested)), os.Mkdir(s.file(nested), 0o700)); err != nil {
		return err
	}
	from, err := read(s.file(nested))
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(s.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	to := filepath.Join(dataDir, below)
	if below == "" {
		to = filepath.Join(dataDir, from.File)
	}
	if err := errors.Join(root.RemoveAll(to), root.MkdirAll(filepath.Dir(to), 0o755)); err != nil {
		return err
	}
	return errors.Join(root.Rename(filepath.Join(nested, from.File), to), syncImported(s.dir))
}

// checkStagedPath returns an error unless the restored files of a host path are complete, and no container writes the path.
func (a *Agent) checkStagedPath(ctx context.Context, v api.JobVolume, version string) error {
	users, err := a.Engine.PathUsers(ctx, v.HostPath)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(users, func(u task.VolumeUser) bool { return u.Writes }); i >= 0 {
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("host path %s is in use by container %s", v.HostPath, users[i].Name))
	}
	staged, err := os.ReadFile(a.stagingOf(cmp.Or(v.Within, v.HostPath)).file(versionFile))
	if err != nil || string(staged) != version {
		return fmt.Errorf("the restored files for %s were removed from the node", v.HostPath)
	}
	return nil
}

// activateHostPaths renames the restored files into place. It returns the names of the paths that had files before.
func (a *Agent) activateHostPaths(all []api.JobVolume, occasion time.Time) (aside []string, _ error) {
	for _, v := range all {
		if v.Within != "" {
			continue
		}
		s := a.stagingOf(v.HostPath)
		old := api.AsideName(s.path, occasion)
		replace := s.replacePath
		if s.isMountPoint {
			old, replace = filepath.Join(s.path, api.AsideName("", occasion)), s.replaceEntries
		}
		if err := replace(old); err != nil {
			return nil, fmt.Errorf("replace the files in %s: %w", v.HostPath, err)
		}
		if exists(old) {
			aside = append(aside, v.Name)
		}
	}
	return aside, nil
}

// replacePath renames the path to old, and the restored file or directory to the path. It can be repeated.
func (s staging) replacePath(old string) error {
	name, _ := os.ReadFile(s.file(fileNameFile)) // A directory has no such file.
	restored := filepath.Join(s.file(dataDir), string(name))
	if !exists(restored) {
		return nil // An earlier attempt has renamed it.
	}
	if err := syscall.Rmdir(s.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		if err := moveDir(s.path, old); err != nil {
			return err
		}
	}
	return moveDir(restored, s.path)
}

// replaceEntries moves the entries of a mount point to old, and the restored entries to the mount point. It can be repeated.
func (s staging) replaceEntries(old string) error {
	if !exists(s.file(clearedFile)) {
		if err := moveEntries(s.path, old); err != nil {
			return err
		}
		if err := atomicfile.Write(s.file(clearedFile), nil, 0o600); err != nil {
			return err
		}
	}
	info, err := os.Stat(s.file(dataDir))
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if err := errors.Join(os.Chown(s.path, int(owner.Uid), int(owner.Gid)), os.Chmod(s.path, info.Mode())); err != nil {
		return err
	}
	return moveEntries(s.file(dataDir), s.path)
}

// moveEntries moves the entries of a directory, except those that belong to the file system or to restores.
func moveEntries(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		of, _, isAside := api.ParseAsideName(e.Name())
		if e.Name() == "lost+found" || e.Name() == stagingName || isAside && of == "" {
			continue
		}
		if err := os.MkdirAll(to, 0o700); err != nil {
			return err
		}
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return syncImported(from)
}

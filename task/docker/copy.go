package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/filecopy"
)

// CopyFrom writes a file or directory of the task as an archive. filecopy.SourceName gives the name of the top entry.
// The function warn gets a message for each part that the engine cannot read.
func (t *RunningTask) CopyFrom(ctx context.Context, o api.CopyOptions, to io.Writer, warn func(string)) error {
	name := filecopy.SourceName(o.Path)
	needsDir := name == filecopy.Contents || strings.HasSuffix(o.Path, "/")
	source, err := t.resolve(ctx, o.Path, o.FollowLink || needsDir)
	switch {
	case err != nil:
		return err
	case !source.Exists:
		return fmt.Errorf("%s does not exist in the task", o.Path)
	case needsDir && !source.IsDir:
		return fmt.Errorf("%s is not a directory", o.Path)
	case source.Path == "/":
		source.Path = "/."
	}
	archive, _, err := t.engine.CopyFromContainer(ctx, t.container.ID, source.Path)
	if err != nil {
		return translateError(err)
	}
	defer archive.Close()
	mounts := mountsOf(&t.container)
	return filecopy.Rename(to, archive, filecopy.SourceName(source.Path), name, func(h *tar.Header) (bool, error) {
		if dir := path.Join(source.Path, strings.TrimPrefix(h.Name, name+"/")); mounts[dir] {
			warn("skipped the contents of " + dir + ": the engine cannot copy from an in-memory file system")
		}
		return true, nil
	})
}

// CopyTo extracts an archive in the task.
func (t *RunningTask) CopyTo(ctx context.Context, o api.CopyOptions, from io.Reader) error {
	dir, name, err := t.placeCopy(ctx, o)
	if err != nil {
		return err
	}
	// The task may have stopped while this copy waited for another one. The engine would still write to its volumes, which
	// may be moving or have a new writer.
	now, err := t.engine.ContainerInspect(ctx, t.container.ID)
	if err != nil {
		return translateError(err)
	}
	if !now.State.Running {
		return errCopyInterrupted
	}
	mounts := mountsOf(&t.container)
	archive, out := bulk.Pipe(bulk.BlockSize)
	extracted := make(chan error, 1)
	go func() {
		extracted <- translateError(t.engine.CopyToContainer(ctx, t.container.ID, dir, archive, container.CopyToContainerOptions{}))
		_ = archive.Close()
	}()
	err = filecopy.Rename(out, from, cmp.Or(o.Name, filecopy.Contents), name, func(h *tar.Header) (bool, error) {
		if h.Typeflag == tar.TypeBlock || h.Typeflag == tar.TypeChar {
			return false, fmt.Errorf("the archive entry %q is a device, which cannot be copied to a task", h.Name)
		}
		// The destination directory keeps its own owner and mode.
		return path.Clean(h.Name) != ".", mounts.checkVisible(path.Join(dir, h.Name))
	})
	_ = out.CloseWithError(err)
	if errors.Is(err, io.ErrClosedPipe) {
		return cmp.Or(<-extracted, err)
	}
	return cmp.Or(err, <-extracted)
}

// placeCopy returns the directory in which to extract an archive, and the new name of the archive's top entry.
func (t *RunningTask) placeCopy(ctx context.Context, o api.CopyOptions) (dir, name string, err error) {
	resolved, err := t.resolve(ctx, o.Path, true)
	if err != nil {
		return "", "", err
	}
	if o.Name == "" && !resolved.IsDir {
		return "", "", fmt.Errorf("the destination %s of an archive must be an existing directory", o.Path)
	}
	named := resolved
	named.Path = o.Path
	goesInside, err := filecopy.GoesInside(filecopy.Source{Name: o.Name, IsDir: o.IsDir}, named)
	if goesInside {
		return resolved.Path, cmp.Or(o.Name, filecopy.Contents), nil
	}
	return path.Dir(resolved.Path), path.Base(resolved.Path), err
}

// resolve returns the real path and the type of a file in the task. It resolves links one component at a time, because a
// link such as /var/run may lead into a tmpfs. Only the last component may be missing.
func (t *RunningTask) resolve(ctx context.Context, file string, followLast bool) (filecopy.Destination, error) {
	found := filecopy.Destination{Path: "/", Exists: true, IsDir: true}
	mounts := mountsOf(&t.container)
	parts := strings.FieldsFunc(path.Join("/", file), func(r rune) bool { return r == '/' })
	for i, part := range parts {
		if !found.IsDir {
			return found, cmp.Or(mounts.checkVisible(found.Path), fmt.Errorf("the directory %s does not exist in the task", found.Path))
		}
		found.Path = path.Join(found.Path, part)
		stat, err := t.engine.ContainerStatPath(ctx, t.container.ID, found.Path)
		if err == nil && stat.Mode&fs.ModeSymlink != 0 && (followLast || i < len(parts)-1) {
			found.Path = path.Join("/", stat.LinkTarget) // The engine reports the final target as an absolute path.
			stat, err = t.engine.ContainerStatPath(ctx, t.container.ID, found.Path)
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return found, fmt.Errorf("look up %s: %w", found.Path, translateError(err))
		}
		found.Exists, found.IsDir = err == nil, stat.Mode.IsDir()
	}
	return found, mounts.checkVisible(found.Path)
}

// mountTable maps the mount points of a container to whether they are in-memory file systems. The engine's archive API
// does not see those: it would silently use the directory that the mount hides.
type mountTable map[string]bool

func mountsOf(in *container.InspectResponse) mountTable {
	mounts := mountTable{"/dev": true, "/proc": true, "/sys": true}
	for _, m := range in.Mounts {
		mounts[path.Clean(m.Destination)] = m.Type == mount.TypeTmpfs
	}
	for target := range in.HostConfig.Tmpfs {
		mounts[path.Clean(target)] = true
	}
	return mounts
}

func (m mountTable) checkVisible(file string) error {
	for dir := file; dir != "/"; dir = path.Dir(dir) {
		isInMemory, isMounted := m[dir]
		if isInMemory {
			return fmt.Errorf("%s is on the in-memory file system %s, which the engine cannot copy from or to: use 'shoal debug' with cat or tar", file, dir)
		}
		if isMounted {
			break
		}
	}
	return nil
}

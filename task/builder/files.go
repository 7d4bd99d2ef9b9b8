package builder

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

// timesName is the name of the file in a build context's cache directory that stores the content hash and
// modification time of each path.
const timesName = "times.json"

// stamp records the content hash of a file and the time at which the content last changed.
type stamp struct {
	Hash string
	Time int64 // Unix nanoseconds
}

// Files is the file tree of a build context that the engine reads. It implements fsutil.FS.
type Files struct {
	// Key identifies the build context. It stays the same when the context's files change.
	Key string

	list    []api.BuildFile
	times   map[string]stamp // by path
	content func(api.BuildFile) (io.ReadCloser, error)
	damaged atomic.Bool
}

// newFiles returns a build context whose file contents are in a store. A file's modification time is the
// time at which its content last changed in this cache, as in a git working copy. This matters because
// BuildKit, make and browser caches detect changes by comparing sizes and times.
func newFiles(blobs *content.Store, key string, list []api.BuildFile, now time.Time) (*Files, error) {
	dir := blobs.ScopeDir(key)
	var before map[string]stamp
	if raw, err := os.ReadFile(filepath.Join(dir, timesName)); err != nil || json.Unmarshal(raw, &before) != nil {
		before = nil // without saved timestamps, all files count as new
	}
	f := &Files{Key: key, list: list, times: make(map[string]stamp, len(list))}
	f.content = func(file api.BuildFile) (io.ReadCloser, error) { return f.open(blobs, file) }
	for _, file := range list {
		s, ok := before[file.Path]
		if !ok || s.Hash != file.Hash {
			s = stamp{file.Hash, now.UnixNano()}
		}
		f.times[file.Path] = s
	}
	raw, err := json.Marshal(f.times)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, timesName), raw, 0o600)
	}
	return f, errors.Join(err, os.Chtimes(dir, now, now))
}

// Texts returns an in-memory file tree. texts maps file names to contents, and now is the modification time
// of all files.
func Texts(texts map[string]string, now time.Time) *Files {
	f := &Files{times: map[string]stamp{}}
	f.content = func(file api.BuildFile) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(texts[file.Path])), nil
	}
	for name, text := range texts {
		f.list, f.times[name] = append(f.list, api.BuildFile{Path: name, Mode: 0o644, Size: int64(len(text))}), stamp{Time: now.UnixNano()}
	}
	slices.SortFunc(f.list, func(a, b api.BuildFile) int { return fsutil.ComparePath(a.Path, b.Path) })
	return f
}

func (f *Files) find(name string) (int, bool) {
	return slices.BinarySearchFunc(f.list, name, func(file api.BuildFile, name string) int { return fsutil.ComparePath(file.Path, name) })
}

// Walk calls fn for target and for everything below target, like fs.WalkDir. Unlike fs.WalkDir, it does not
// call fn for the root directory.
func (f *Files) Walk(ctx context.Context, target string, fn fs.WalkDirFunc) error {
	target = path.Clean("/" + target)[1:]
	first, found := f.find(target)
	if !found && target != "" {
		return nil
	}
	skipped := ""
	for _, file := range f.list[first:] {
		if target != "" && file.Path != target && !strings.HasPrefix(file.Path, target+"/") || ctx.Err() != nil {
			break
		}
		if skipped != "" && strings.HasPrefix(file.Path, skipped) {
			continue
		}
		stat := &types.Stat{Path: file.Path, Mode: uint32(file.Mode), Size: file.Size, Linkname: file.Link, ModTime: f.times[file.Path].Time}
		switch err := fn(file.Path, &fsutil.DirEntryInfo{Stat: stat}, nil); {
		case err == nil:
		case !errors.Is(err, fs.SkipDir):
			return err
		case file.Mode.IsDir():
			skipped = file.Path + "/"
		case path.Dir(file.Path) == ".":
			return nil
		default:
			skipped = path.Dir(file.Path) + "/"
		}
	}
	return ctx.Err()
}

// Open returns the content of a file.
func (f *Files) Open(name string) (io.ReadCloser, error) {
	i, found := f.find(name)
	switch {
	case !found:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	case f.list[i].Size == 0:
		return io.NopCloser(strings.NewReader("")), nil
	}
	return f.content(f.list[i])
}

func (f *Files) open(blobs *content.Store, file api.BuildFile) (io.ReadCloser, error) {
	data, err := blobs.Open(f.Key, blobOf(file))
	if err != nil {
		f.damaged.Store(true)
		return nil, err
	}
	return &cachedFile{ReadCloser: data, path: file.Path, damaged: &f.damaged}, nil
}

// cachedFile records that a file was found damaged, for example after a power failure. The build can then be repeated,
// because the store has removed the file.
type cachedFile struct {
	io.ReadCloser
	path    string
	damaged *atomic.Bool
}

func (c *cachedFile) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	if errors.Is(err, content.ErrDamaged) {
		c.damaged.Store(true)
		err = fmt.Errorf("%s is damaged", c.path)
	}
	return n, err
}

// WriteArchive adds the files to a tar archive, skipping files that also exist in other. other may be nil.
func (f *Files) WriteArchive(w *tar.Writer, other *Files) error {
	for _, file := range f.list {
		if other != nil {
			if _, replaced := other.find(file.Path); replaced {
				continue
			}
		}
		stat := &types.Stat{Path: file.Path, Mode: uint32(file.Mode), Size: file.Size, ModTime: f.times[file.Path].Time}
		header, err := tar.FileInfoHeader(&fsutil.StatInfo{Stat: stat}, file.Link)
		if err != nil {
			return err
		}
		header.Name = file.Path
		if err := w.WriteHeader(header); err != nil {
			return err
		}
		content, err := f.Open(file.Path)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, content)
		if err = errors.Join(err, content.Close()); err != nil {
			return err
		}
	}
	return nil
}

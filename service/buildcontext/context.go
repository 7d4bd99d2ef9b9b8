// Package buildcontext reads the files that an image is built from, and sends them to a node.
package buildcontext

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/docker/go-units"
	"github.com/moby/patternmatcher/ignorefile"
	"github.com/tonistiigi/fsutil"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Context is a build context: the files of a directory, except those that its .dockerignore file excludes.
type Context struct {
	Dir   string
	Files []api.BuildFile
	Bytes int64

	parts map[string]*Context     // set by Combine, and keyed by top-level directory
	modes projectdir.WindowsModes // nil on other systems
}

// IgnoreFile returns the path of the .dockerignore file for a build context. An ignore file that is specific
// to the Dockerfile takes precedence. The dockerfile argument is "" if the Dockerfile is not a file on disk.
func IgnoreFile(dir, dockerfile string) string {
	if _, err := os.Stat(dockerfile + ".dockerignore"); dockerfile != "" && err == nil {
		return dockerfile + ".dockerignore"
	}
	return filepath.Join(dir, ".dockerignore")
}

// Read lists a directory and hashes its files. A directory that is too large is rejected before any file is read.
func Read(ctx context.Context, dir, ignoreFile string) (*Context, error) {
	c, err := List(ctx, dir, ignoreFile)
	if err != nil {
		return nil, err
	}
	return c, c.hash(ctx)
}

// List lists a directory without reading its files. The result is complete only after Combine.
func List(ctx context.Context, dir, ignoreFile string) (*Context, error) {
	ignored, err := readIgnored(ignoreFile)
	if err != nil {
		return nil, err
	}
	c := &Context{}
	if c.Dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, err
	}
	if runtime.GOOS == "windows" {
		c.modes = projectdir.ReadWindowsModes(c.Dir)
	}
	err = fsutil.WalkDir(ctx, c.Dir, &fsutil.FilterOpt{ExcludePatterns: ignored}, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return c.add(name)
	})
	switch {
	case errors.Is(err, errTooLarge):
		return nil, fmt.Errorf("%s has more than %s or %d files, which are the limits of a build context; "+
			"the largest parts so far are %s: exclude files with %s",
			dir, units.BytesSize(api.MaxContextBytes), api.MaxContextFiles, c.Largest(), ignoreFile)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", dir, err)
	}
	return c, nil
}

// ListAll lists and hashes the files of a directory, and ignores none of them.
func ListAll(ctx context.Context, dir string) ([]api.BuildFile, error) {
	c, err := Read(ctx, dir, "")
	if err != nil {
		return nil, err
	}
	return c.Files, nil
}

func readIgnored(file string) ([]string, error) {
	text, err := bounded.ReadFile(file, bounded.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if text, err = Text(file, text); err != nil {
		return nil, err
	}
	return ignorefile.ReadAll(bytes.NewReader(text))
}

var errTooLarge = errors.New("too large")

func (c *Context) add(name string) error {
	path := filepath.Join(c.Dir, name)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	f := api.BuildFile{Path: filepath.ToSlash(name), Mode: info.Mode() & (fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)}
	if c.modes != nil {
		f.Mode = c.modes.Of(path)
	}
	switch {
	case info.IsDir():
		f.Mode |= fs.ModeDir
	case info.Mode().IsRegular():
		f.Size = info.Size()
	case info.Mode()&fs.ModeSymlink != 0:
		link, err := os.Readlink(path)
		if err != nil {
			return err
		}
		f.Mode, f.Link = fs.ModeSymlink|fs.ModePerm, filepath.ToSlash(link)
	default:
		return nil // Sockets, pipes and devices are skipped because they only work on this machine.
	}
	if !utf8.ValidString(f.Path) || !utf8.ValidString(f.Link) {
		return fmt.Errorf("the name or link target of %q is not UTF-8: rename it, or exclude it with .dockerignore", name)
	}
	c.Files, c.Bytes = append(c.Files, f), c.Bytes+f.Size
	if len(c.Files) > api.MaxContextFiles || c.Bytes > api.MaxContextBytes {
		return errTooLarge
	}
	return nil
}

// hash reads the files that have no hash yet. Several builds may share a context.
func (c *Context) hash(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	workers := runtime.GOMAXPROCS(0)
	for first := range workers {
		g.Go(func() error {
			buffer := make([]byte, chunkSize)
			for i := first; i < len(c.Files) && ctx.Err() == nil; i += workers {
				if f := &c.Files[i]; f.Mode.IsRegular() && f.Hash == "" {
					sum := sha256.New()
					if err := c.copy(sum, *f, buffer); err != nil {
						return err
					}
					f.Hash = hex.EncodeToString(sum.Sum(nil))
				}
			}
			return ctx.Err()
		})
	}
	return g.Wait()
}

// copy writes a file's content to w, up to the size that the file had when the directory was listed.
func (c *Context) copy(w io.Writer, f api.BuildFile, buffer []byte) error {
	file, err := os.Open(c.pathOnDisk(f.Path))
	if err != nil {
		return err
	}
	defer file.Close()
	n, err := io.CopyBuffer(w, io.LimitReader(file, f.Size), buffer)
	if err == nil && n < f.Size {
		err = fmt.Errorf("%s changed while it was read: deploy again", file.Name())
	}
	return err
}

// Largest returns the names and sizes of the three largest top-level entries of the build context.
func (c *Context) Largest() string {
	type part struct{ bytes, files int64 }
	parts := map[string]part{}
	for _, f := range c.Files {
		top, _, _ := strings.Cut(f.Path, "/")
		parts[top] = part{parts[top].bytes + f.Size, parts[top].files + 1}
	}
	// The weight combines the number of files and the number of bytes, each relative to its limit.
	weight := func(p part) int64 { return p.bytes + p.files*(api.MaxContextBytes/api.MaxContextFiles) }
	names := slices.SortedFunc(maps.Keys(parts), func(a, b string) int {
		return cmp.Or(cmp.Compare(weight(parts[b]), weight(parts[a])), cmp.Compare(a, b))
	})
	var list []string
	for _, name := range names[:min(3, len(names))] {
		size := units.BytesSize(float64(parts[name].bytes))
		if n := parts[name].files; n > 1 { // An entry with more than one file is a directory.
			size += fmt.Sprintf(" in %d %s", n-1, format.Plural(int(n-1), "file"))
		}
		list = append(list, name+" ("+size+")")
	}
	return strings.Join(list, ", ")
}

// Inputs returns a hash of all inputs of an image build: the options, the platforms and the files.
func (c *Context) Inputs(o api.BuildOptions, platforms []string) string {
	return api.BuildInputs(o, platforms, c.Files)
}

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

	"shoal/cli/format"
	"shoal/internal/api"
	"shoal/internal/bounded"
)

// Context is a directory without what its ignore file leaves out.
type Context struct {
	Dir   string
	Files []api.BuildFile
	Bytes int64
}

// IgnoreFile returns the file that says what is left out of a context: that of the Dockerfile if it has one.
// dockerfile is "" for one that is no file.
func IgnoreFile(dir, dockerfile string) string {
	if _, err := os.Stat(dockerfile + ".dockerignore"); dockerfile != "" && err == nil {
		return dockerfile + ".dockerignore"
	}
	return filepath.Join(dir, ".dockerignore")
}

// Read lists a directory, and hashes its files. One that is too large is refused before any is read.
func Read(ctx context.Context, dir, ignoreFile string) (*Context, error) {
	ignored, err := readIgnored(ignoreFile)
	if err != nil {
		return nil, err
	}
	c := &Context{}
	if c.Dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, err
	}
	err = fsutil.WalkDir(ctx, c.Dir, &fsutil.FilterOpt{ExcludePatterns: ignored}, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return c.add(name)
	})
	switch {
	case errors.Is(err, errTooLarge):
		return nil, fmt.Errorf("%s has more than %s or %d files, the limits of a context; the largest parts so far are %s: leave some out with %s",
			dir, units.BytesSize(api.MaxContextBytes), api.MaxContextFiles, c.Largest(), ignoreFile)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", dir, err)
	}
	return c, c.hash(ctx)
}

func readIgnored(file string) ([]string, error) {
	text, err := bounded.ReadFile(file, bounded.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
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
	if runtime.GOOS == "windows" { // it has no such permissions; Docker uses these, too
		f.Mode = (f.Mode | 0o111) & 0o755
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
		return nil // sockets, pipes and devices belong to this machine
	}
	if !utf8.ValidString(f.Path) || !utf8.ValidString(f.Link) {
		return fmt.Errorf("the name or link of %q is not UTF-8: rename it, or leave it out with .dockerignore", name)
	}
	if c.Files, c.Bytes = append(c.Files, f), c.Bytes+f.Size; len(c.Files) > api.MaxContextFiles || c.Bytes > api.MaxContextBytes {
		return errTooLarge
	}
	return nil
}

func (c *Context) hash(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	workers := runtime.GOMAXPROCS(0)
	for first := range workers {
		g.Go(func() error {
			buffer := make([]byte, chunkSize)
			for i := first; i < len(c.Files) && ctx.Err() == nil; i += workers {
				if f := &c.Files[i]; f.Mode.IsRegular() {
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

// copy writes as much of a file as it had when it was listed.
func (c *Context) copy(w io.Writer, f api.BuildFile, buffer []byte) error {
	file, err := os.Open(filepath.Join(c.Dir, filepath.FromSlash(f.Path)))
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

// Largest names the three largest entries of the directory itself, with their sizes.
func (c *Context) Largest() string {
	type part struct{ bytes, files int64 }
	parts := map[string]part{}
	for _, f := range c.Files {
		top, _, _ := strings.Cut(f.Path, "/")
		parts[top] = part{parts[top].bytes + f.Size, parts[top].files + 1}
	}
	// Files and bytes each count by their share of the limit.
	weight := func(p part) int64 { return p.bytes + p.files*(api.MaxContextBytes/api.MaxContextFiles) }
	names := slices.SortedFunc(maps.Keys(parts), func(a, b string) int {
		return cmp.Or(cmp.Compare(weight(parts[b]), weight(parts[a])), cmp.Compare(a, b))
	})
	var list []string
	for _, name := range names[:min(3, len(names))] {
		size := units.BytesSize(float64(parts[name].bytes))
		if n := parts[name].files; n > 1 { // a directory
			size += fmt.Sprintf(" in %d %s", n-1, format.Plural(int(n-1), "file"))
		}
		list = append(list, name+" ("+size+")")
	}
	return strings.Join(list, ", ")
}

// Inputs returns a hash of all that an image is built from.
func (c *Context) Inputs(o api.BuildOptions, platforms []string) string {
	return api.BuildInputs(o, platforms, c.Files)
}

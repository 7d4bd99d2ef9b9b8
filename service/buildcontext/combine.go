package buildcontext

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Combine hashes the contexts of a build, and returns all their files. The first part is the main context. Contexts that
// are too large together are rejected before any file is read.
func Combine(ctx context.Context, parts []*Context) (*Context, error) {
	if len(parts) == 1 {
		return parts[0], parts[0].hash(ctx)
	}
	if err := checkTotal(parts); err != nil {
		return nil, err
	}
	all := &Context{parts: map[string]*Context{}}
	for i, part := range parts {
		if err := part.hash(ctx); err != nil {
			return nil, err
		}
		dir := api.BuildContextDir(i)
		all.parts[dir] = part
		all.Bytes += part.Bytes
		all.Files = append(all.Files, api.BuildFile{Path: dir, Mode: fs.ModeDir | 0o755})
		for _, f := range part.Files {
			f.Path = dir + "/" + f.Path
			all.Files = append(all.Files, f)
		}
	}
	return all, nil
}

func checkTotal(parts []*Context) error {
	var files int
	var bytes int64
	for _, part := range parts {
		files += len(part.Files) + 1 // Each part gets a directory.
		bytes += part.Bytes
	}
	if files > api.MaxContextFiles || bytes > api.MaxContextBytes {
		return fmt.Errorf("its contexts together have more than %s or %d files (%s in %d files): exclude files with .dockerignore",
			units.BytesSize(api.MaxContextBytes), api.MaxContextFiles, units.BytesSize(float64(bytes)), files)
	}
	return nil
}

// pathOnDisk returns where a file of the context is read from.
func (c *Context) pathOnDisk(name string) string {
	if dir, rest, _ := strings.Cut(name, "/"); c.parts[dir] != nil {
		return c.parts[dir].pathOnDisk(rest)
	}
	return filepath.Join(c.Dir, filepath.FromSlash(name))
}

// UseGitModes gives the files the permissions that git stores, which the umask may have changed in a checkout.
func (c *Context) UseGitModes() {
	for i := range c.Files {
		switch f := &c.Files[i]; {
		case f.Link != "":
		case f.Mode&0o100 != 0:
			f.Mode = f.Mode.Type() | 0o755
		default:
			f.Mode = f.Mode.Type() | 0o644
		}
	}
}

package buildcontext

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/docker/go-units"

	"shoal/cluster/api"
)

// Combine returns the files of a build with additional contexts. The first part is the main context.
func Combine(parts []*Context) (*Context, error) {
	all := &Context{parts: map[string]*Context{}}
	for i, part := range parts {
		dir := api.BuildContextDir(i)
		all.parts[dir] = part
		all.Bytes += part.Bytes
		all.Files = append(all.Files, api.BuildFile{Path: dir, Mode: fs.ModeDir | 0o755})
		for _, f := range part.Files {
			f.Path = dir + "/" + f.Path
			all.Files = append(all.Files, f)
		}
	}
	if len(all.Files) > api.MaxContextFiles || all.Bytes > api.MaxContextBytes {
		return nil, fmt.Errorf("its contexts together have more than %s or %d files: exclude files with .dockerignore",
			units.BytesSize(api.MaxContextBytes), api.MaxContextFiles)
	}
	return all, nil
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

// Package projectdir reads the files and directories that a Compose project mounts by a relative path. It finds out
// what a path holds, and packs it into an archive.
package projectdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// Dir is the directory of a Compose project. All paths that its methods take are absolute.
type Dir struct {
	Path string
	// Checkout is true if the directory holds exactly the files of a git commit. Then .gitignore files do not apply,
	// and the owners and modes of the files are not the user's.
	Checkout bool
}

// Content says what a path holds.
type Content int

// These are the results of Inspect.
const (
	Missing    Content = iota
	Empty              // a directory without entries, or with only placeholders such as .gitkeep
	Ignored            // a directory that is not empty, but git ignores it or all its entries
	Unreadable         // a directory that the user may not list, typically because a container owns it
	Folder             // any other directory
	File
	Special // a socket, device or named pipe
)

// errUnfetched returns the error for a path that is a placeholder of the given kind, or nil if kind is "".
func errUnfetched(kind, path string) error {
	if kind == "" {
		return nil
	}
	return fmt.Errorf("%s cannot be mounted, because its %s could not be fetched", path, kind)
}

// Inspect returns what a path holds. It follows a symlink, as a bind mount does.
func (d Dir) Inspect(path string) (Content, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// A missing directory becomes an empty volume, which must not stand in for a submodule.
		return Missing, errUnfetched(placeholder.KindAt(path), path)
	case errors.Is(err, fs.ErrPermission):
		return Unreadable, nil
	case err != nil:
		return Missing, err
	case info.Mode().IsRegular():
		return File, nil
	case !info.IsDir():
		return Special, nil
	}
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrPermission) {
		return Unreadable, nil
	}
	if err != nil {
		return Missing, err
	}
	rules, ignored := d.rules(path)
	return d.contentOf(path, entries, rules, ignored), nil
}

// Ignores reports whether git ignores a directory.
func (d Dir) Ignores(dir string) bool {
	_, ignored := d.rules(dir)
	return ignored
}

func (d Dir) rules(dir string) (_ ignoreRules, ignored bool) {
	if d.Checkout {
		return nil, false
	}
	return rulesFor(d.Path, dir)
}

// contentOf looks into subdirectories, too, because git keeps a tree such as data/uploads/.gitkeep only for its shape.
func (d Dir) contentOf(dir string, entries []fs.DirEntry, rules ignoreRules, ignored bool) Content {
	content := Empty
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch {
		case isPlaceholder(e.Name()):
		case ignored:
			return Ignored
		case rules.ignores(path, e.IsDir()):
			content = Ignored
		case !e.IsDir():
			return Folder
		default:
			inner, err := os.ReadDir(path)
			if err != nil {
				content = Unreadable
				continue
			}
			innerRules := rules
			if !d.Checkout {
				innerRules = rules.enter(path)
			}
			found := d.contentOf(path, inner, innerRules, false)
			if found == Folder {
				return Folder
			}
			content = max(content, found)
		}
	}
	return content
}

// isPlaceholder reports whether a file exists only so that git keeps its directory, or was left by a file manager.
func isPlaceholder(name string) bool {
	return slices.Contains([]string{
		".gitkeep", ".git-keep", ".git_keep", ".keep", ".keepme", ".gitignore", ".empty", ".placeholder", ".ds_store", "thumbs.db",
	}, strings.ToLower(name))
}

// LooksLikeFile reports whether a path that does not exist is probably meant to be a file. Not every name with a dot
// is a file: conf.d, .ssh and example.com are directories.
func LooksLikeFile(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	extensions := strings.Fields(`.cfg .cnf .conf .crt .css .csv .db .env .hcl .htaccess .htpasswd .html .ini .jar .js .json .key .log .lua
		.pem .php .properties .py .rb .sh .sock .sql .sqlite .sqlite3 .template .toml .ts .txt .vcl .xml .yaml .yml`)
	return slices.Contains(extensions, filepath.Ext(name)) || slices.Contains([]string{"caddyfile", "corefile", "dockerfile"}, name)
}

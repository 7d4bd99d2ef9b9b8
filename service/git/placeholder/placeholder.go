// Package placeholder defines the dangling symlinks that stand for the submodules and Git LFS files of a checkout that
// could not be fetched. An empty directory or an LFS pointer file would be deployed as if it were the real content.
package placeholder

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// These are the kinds of content that a commit only refers to. They are the values of api.GitUnfetched.Kind.
const (
	Submodule = "submodule"
	LFSFile   = "Git LFS file"
)

// Target returns the target of the symlink for a kind of content.
func Target(kind string) string {
	if kind == Submodule {
		return "/submodule-is-not-fetched"
	}
	return "/lfs-file-is-not-fetched"
}

// KindOf returns the kind of content that a symlink with this target stands for, or "" for any other symlink.
func KindOf(target string) string {
	for _, kind := range []string{Submodule, LFSFile} {
		if filepath.ToSlash(target) == Target(kind) {
			return kind
		}
	}
	return ""
}

// KindAt returns the kind of the placeholder at a path or at one of its parent directories, or "" if there is none.
func KindAt(path string) string {
	_, err := filepath.EvalSymlinks(path)
	if missing, ok := errors.AsType[*fs.PathError](err); ok {
		return KindOf(missing.Path)
	}
	return ""
}

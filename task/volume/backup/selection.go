package backup

import (
	"fmt"
	"path"
	"strings"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// matches reports whether a glob pattern matches a path or one of its parent directories. A pattern that
// equals the path literally also matches, even if it contains glob characters.
func matches(pattern, name string) bool {
	for ; name != tree.Root; name = tree.Parent(name) {
		matched, _ := path.Match(pattern, name) // a malformed glob pattern is treated as a literal name
		if matched || pattern == name {
			return true
		}
	}
	return pattern == tree.Root
}

// selectPaths returns the manifest entries that match the patterns, and their parent directories.
func (m manifest) selectPaths(patterns []string) (manifest, error) {
	if len(patterns) == 0 {
		return m, nil
	}
	selected := map[string]bool{tree.Root: true}
	for _, given := range patterns {
		pattern := path.Clean(strings.TrimLeft(given, "/"))
		found := false
		for _, f := range m.files {
			if !matches(pattern, f.Path) {
				continue
			}
			found = true
			for name := f.Path; !selected[name]; name = tree.Parent(name) {
				selected[name] = true
			}
		}
		if !found {
			return manifest{}, fmt.Errorf("%w %q: paths start at the top of the volume, not at its mount point; "+
				"for a file that was deleted, choose an earlier time with --at", ErrNoFile, given)
		}
	}
	return m.only(selected), nil
}

// only returns a manifest with only the selected entries. If a hard link is selected but its target file is
// not, the file is returned under the name of the hard link.
func (m manifest) only(selected map[string]bool) (out manifest) {
	type source struct {
		file   tree.File
		chunks []chunkID
	}
	skipped := map[string]source{}
	renamed := map[string]string{}
	rest := m.chunks
	for _, f := range m.files {
		chunks := rest[:len(f.Extents)]
		rest = rest[len(f.Extents):]
		if !selected[f.Path] {
			skipped[f.Path] = source{f, chunks}
			continue
		}
		first, isSkipped := skipped[f.Target]
		switch {
		case f.Kind != tree.Hardlink || !isSkipped:
		case renamed[f.Target] != "":
			f.Target = renamed[f.Target]
		default:
			renamed[f.Target] = f.Path
			first.file.Path = f.Path
			f = first.file
			chunks = first.chunks
		}
		out.files = append(out.files, f)
		out.chunks = append(out.chunks, chunks...)
	}
	return out
}

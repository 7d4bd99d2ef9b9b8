package backup

import (
	"fmt"
	"path"
	"strings"

	"shoal/task/volume/tree"
)

// matches reports whether a pattern names a path, or a directory above it. A name that contains
// special characters also matches itself.
func matches(pattern, name string) bool {
	for ; name != tree.Root; name = tree.Parent(name) {
		matched, _ := path.Match(pattern, name) // a malformed pattern is a plain name
		if matched || pattern == name {
			return true
		}
	}
	return pattern == tree.Root
}

// selectPaths returns the entries that the patterns match, and the directories above them.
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
			return manifest{}, fmt.Errorf("%w %q: paths start at the top of the volume, not at its mount point", ErrNoFile, given)
		}
	}
	return m.only(selected), nil
}

// only returns the selected entries. A hard link whose first name is not selected takes its place.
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

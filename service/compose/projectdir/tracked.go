package projectdir

import (
	"archive/tar"
	"bytes"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/index"

	"shoal/cluster/lib/bounded"
)

// maxIndex limits the size of git's index, which takes about 100 bytes for each file of the repository.
const maxIndex = 64 << 20

// trackedFiles returns the absolute paths of the files and submodules that git tracks in the repository that contains
// a path. It reads git's index itself, because git may not be installed. Without a readable index, nothing is tracked.
func trackedFiles(path string) map[string]bool {
	top, found := repositoryOf(path)
	if !found {
		return nil
	}
	gitDir := filepath.Join(top, ".git")
	// In a worktree or a submodule, .git is a file that names the directory.
	if link, err := bounded.ReadFile(gitDir, bounded.MaxFile); err == nil {
		gitDir = strings.TrimPrefix(strings.TrimSpace(string(link)), "gitdir: ")
		if !filepath.IsAbs(gitDir) {
			gitDir = filepath.Join(top, gitDir)
		}
	}
	data, err := bounded.ReadFile(filepath.Join(gitDir, "index"), maxIndex)
	if err != nil {
		return nil
	}
	// The entries come first, so they are valid even if the decoder does not know an extension of the format.
	var decoded index.Index
	_ = index.NewDecoder(bytes.NewReader(data)).Decode(&decoded)
	tracked := map[string]bool{}
	for _, e := range decoded.Entries {
		tracked[filepath.Join(top, filepath.FromSlash(e.Name))] = true
	}
	return tracked
}

// untracked returns the listed files that other checkouts of the repository do not have. It returns nothing if git tracks
// no file of the project, because there is no other checkout then.
func (p *packer) untracked() (names []string) {
	if p.dir.Checkout {
		return nil
	}
	tracked := trackedFiles(p.root)
	hasProject := false
	for path := range tracked {
		hasProject = hasProject || Contains(p.dir.Path, path)
	}
	if !hasProject {
		return nil
	}
	for _, e := range p.entries {
		switch {
		case tracked[e.path] || tracked[filepath.Dir(e.path)]:
			tracked[e.path] = true // A tracked directory is a submodule or a symlink, which stands for all that is in it.
		case e.header.Typeflag != tar.TypeDir && !isPlaceholder(filepath.Base(e.path)):
			names = append(names, p.relative(e.path))
		}
	}
	return names
}

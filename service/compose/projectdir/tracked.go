package projectdir

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/format/index"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// maxIndex limits the size of git's index, which takes about 100 bytes for each file of the repository.
const maxIndex = 64 << 20

// indexModes returns the modes, by absolute path, of the files and submodules that git tracks in the repository that contains
// a path. It reads git's index itself, because git may not be installed. Without a readable index, nothing is tracked.
func indexModes(path string) map[string]filemode.FileMode {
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
	tracked := map[string]filemode.FileMode{}
	for _, e := range decoded.Entries {
		tracked[filepath.Join(top, filepath.FromSlash(e.Name))] = e.Mode
	}
	return tracked
}

// untracked returns the listed files that other checkouts of the repository do not have. If git tracks no file of the
// project, there is no other checkout, and it returns the files that a container may have created.
func (p *packer) untracked() (names []string) {
	if p.dir.Checkout {
		return nil
	}
	tracked := map[string]bool{}
	hasProject := false
	for path := range indexModes(p.root) {
		tracked[path] = true
		hasProject = hasProject || Contains(p.dir.Path, path)
	}
	if !hasProject {
		return p.ofOtherUsers()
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

// ofOtherUsers returns the listed files that are not known to belong to the owner of the project's directory. Owners say
// nothing on macOS and Windows, where Docker Desktop gives a container's files to the user.
func (p *packer) ofOtherUsers() (names []string) {
	info, err := os.Stat(p.dir.Path)
	if err != nil {
		return nil
	}
	owner, _, isKnown := OwnerOf(info)
	for _, e := range p.entries {
		if e.header.Typeflag != tar.TypeDir && !isPlaceholder(filepath.Base(e.path)) && (!isKnown || e.header.Uid != owner) {
			names = append(names, p.relative(e.path))
		}
	}
	return names
}

package projectdir

import (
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

// Package gitcontext fetches the git repositories that builds use as their contexts.
//
// The client fetches a repository and sends its files like those of any directory, so no engine connects to a git server.
// A deployment from git runs in a sandbox, and asks the leader through a socket.
package gitcontext

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git"
)

// Request names a commit of a repository.
type Request struct {
	URL, Ref string
	// Token is for HTTP and HTTPS, and has the form TOKEN or USER:TOKEN. It may be empty.
	Token secret.Value
}

// Fetcher writes the files of a commit into a new directory. The caller calls remove when it no longer needs them.
type Fetcher func(ctx context.Context, r Request) (dir string, remove func(), err error)

// Local is the Fetcher that connects from this process. It needs the git program only for SSH and git:// URLs, for which
// the user's keys, agent and known hosts apply.
func Local(ctx context.Context, r Request) (dir string, remove func(), err error) {
	parent, err := os.MkdirTemp("", "shoal-context-")
	if err != nil {
		return "", nil, err
	}
	dir = filepath.Join(parent, "files")
	remove = func() { _ = os.RemoveAll(parent) } // The system cleans up temporary files that are left.
	if strings.HasPrefix(r.URL, "https://") || strings.HasPrefix(r.URL, "http://") {
		token := secret.NewBytes([]byte(r.Token.Reveal()))
		err = Outcome(git.Fetch(ctx, api.GitFetch{URL: r.URL, Ref: r.Ref, Credentials: token, Dir: dir, ForBuild: true}))
	} else {
		err = fetchWithProgram(ctx, r, dir)
	}
	if err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}

// Outcome returns the error of a fetch with api.GitFetch.ForBuild. A build cannot use a commit that is incomplete.
func Outcome(found api.GitCommit, err error) error {
	switch {
	case err != nil:
		return err
	case len(found.Unfetched) > 0:
		first := found.Unfetched[0]
		return fmt.Errorf("the %s %q could not be fetched: %s", first.Kind, first.Path, first.Reason)
	case found.Refused != "":
		return errors.New(found.Refused)
	}
	return nil
}

func fetchWithProgram(ctx context.Context, r Request, dir string) error {
	if _, err := exec.LookPath("git"); err != nil {
		return errors.New("this URL needs the git program: install git, or use an HTTPS URL")
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"init", "--quiet"},
		{"remote", "add", "--", "origin", r.URL}, // Relative URLs of submodules need the remote.
		{"fetch", "--quiet", "--depth=1", "--", "origin", cmp.Or(r.Ref, "HEAD")},
		{"checkout", "--quiet", "FETCH_HEAD"},
		{"submodule", "--quiet", "update", "--init", "--recursive", "--depth=1"},
	} {
		cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "core.autocrlf=false"}, args...)...)
		cmd.Dir = dir
		cmd.Env = withoutRepository(os.Environ())
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("git %s: %s", args[0], cmp.Or(strings.Join(strings.Fields(string(output)), " "), err.Error()))
		}
	}
	return removeMetadata(dir)
}

// withoutRepository removes the variables that point git to a repository. Git sets them for its hooks, and the commands
// here would then change the user's own repository.
func withoutRepository(env []string) (rest []string) {
	for _, entry := range env {
		switch name, _, _ := strings.Cut(entry, "="); name {
		case "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY", "GIT_QUARANTINE_PATH":
		default:
			rest = append(rest, entry)
		}
	}
	return rest
}

// removeMetadata removes .git from a checkout and its submodules, as BuildKit does. It differs with each fetch, so the
// image would be built again each time.
func removeMetadata(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.Name() != ".git" {
			return err
		}
		if err := os.RemoveAll(path); err != nil || !entry.IsDir() {
			return err
		}
		return filepath.SkipDir
	})
}

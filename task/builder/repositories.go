package builder

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/builder/dockerfile"
)

// Git gets the files of git commits.
type Git struct {
	// Dir holds the checkouts while they are in use.
	Dir string
	// Fetch writes all files of a commit, and returns its hash.
	Fetch func(context.Context, api.GitFetch) (hash string, err error)
	// List lists and hashes the files in a directory.
	List func(ctx context.Context, dir string) ([]api.BuildFile, error)
}

// maxRepositories limits the git repositories that one build makes the node download.
const maxRepositories = 16

// repositoryImages fetches the git repositories of a build's ADD instructions for a caller with limited permissions.
// The engine must not fetch them, because git follows redirects and submodules to any address.
type repositoryImages struct {
	builder  *Builder
	request  *api.BuildRequest
	progress io.Writer
	count    int
}

// store returns the name of an image that has the files of a repository.
func (r *repositoryImages) store(ctx context.Context, source dockerfile.Repository) (string, error) {
	r.count++
	if r.count > maxRepositories {
		return "", fmt.Errorf("a build can add at most %d git repositories", maxRepositories)
	}
	// Only one build at a time uses a context, so the next one removes what a killed daemon has left.
	parent := filepath.Join(r.builder.git.Dir, cacheKey(r.request.Stack, r.request.Context))
	if err := os.RemoveAll(parent); err != nil {
		return "", err
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	defer os.RemoveAll(parent)

	fmt.Fprintln(r.progress, "Fetching git repository", source.URL.Redacted())
	checkout := filepath.Join(parent, "files")
	if err := r.fetch(ctx, source, checkout); err != nil {
		return "", err
	}
	files, err := r.builder.git.readCheckout(ctx, checkout, source.Subdir)
	if err != nil {
		return "", err
	}
	files.Key = filepath.Base(parent) + "-git"
	return r.builder.storeContext(ctx, r.request, files, "the repository's files", r.progress)
}

func (r *repositoryImages) fetch(ctx context.Context, source dockerfile.Repository, dir string) error {
	token, ok := r.request.Secrets["GIT_AUTH_TOKEN."+source.URL.Host]
	if !ok {
		token = r.request.Secrets["GIT_AUTH_TOKEN"]
	}
	if user := source.URL.User; user != nil {
		password, _ := user.Password()
		token = secret.NewBytes([]byte(strings.TrimSuffix(user.Username()+":"+password, ":")))
		source.URL.User = nil
	}
	request := api.GitFetch{URL: source.URL.String(), Ref: source.Ref, Credentials: token, Guarded: true, Dir: dir}
	hash, err := r.builder.git.Fetch(ctx, request)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(hash, source.Checksum) {
		return fmt.Errorf("the commit is %s, but --checksum expects %s", hash, source.Checksum)
	}
	return nil
}

// readCheckout lists a directory of a checkout. A symlink in the repository cannot name a directory of the node.
func (g Git) readCheckout(ctx context.Context, checkout, subdir string) (*Files, error) {
	root, err := os.OpenRoot(checkout)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	subdir = cmp.Or(path.Clean("/" + subdir)[1:], ".")
	if info, err := root.Stat(subdir); err != nil || !info.IsDir() {
		return nil, fmt.Errorf("the repository has no directory %q", subdir)
	}
	dir := filepath.Join(checkout, subdir)
	list, err := g.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	files := &Files{list: list, times: map[string]stamp{}}
	files.content = func(file api.BuildFile) (io.ReadCloser, error) { return os.Open(filepath.Join(dir, file.Path)) }
	now := time.Now().UnixNano()
	for _, file := range list {
		files.times[file.Path] = stamp{Hash: file.Hash, Time: now}
	}
	return files, nil
}

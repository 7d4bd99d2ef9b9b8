package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// checkout holds the files of a commit.
type checkout struct {
	dir    string
	remove func()
}

// fetchError means that a git repository could not be fetched.
type fetchError struct{ error }

// contextDir is the directory of a build context.
type contextDir struct {
	path string
	// checkout is the root directory of the git repository that the context is in. It is "" for the user's own files.
	checkout string
}

// locate returns the directory of a context. It fetches a git repository only once for all builds.
func (r *buildReader) locate(ctx context.Context, b *imageBuild, source compose.BuildSource) (dir contextDir, err error) {
	name := source.Dir
	dir.path = source.Dir
	if g := source.Git; g != nil {
		name = g.String()
		if dir.checkout, err = r.fetch(ctx, gitcontext.Request{URL: g.URL, Ref: g.Ref, Token: b.gitToken(g)}); err != nil {
			return dir, fetchError{fmt.Errorf("repository %s: %w", g.URL, err)}
		}
		dir.path = filepath.Join(dir.checkout, filepath.FromSlash(g.Subdir))
		if err := dir.checkInside(dir.path); err != nil {
			return dir, err
		}
	}
	if info, err := os.Stat(dir.path); err != nil || !info.IsDir() {
		return dir, fmt.Errorf("its build context %s is not a directory", name)
	}
	return dir, nil
}

func (r *buildReader) fetch(ctx context.Context, request gitcontext.Request) (string, error) {
	key := [3]string{request.URL, request.Ref, request.Token.Reveal()}
	if known, ok := r.checkouts[key]; ok {
		return known.dir, nil
	}
	if git.IsPlainHTTP(request.URL) && request.Token.Reveal() != "" {
		r.warn(fmt.Sprintf("the credentials for the build context %s are sent unencrypted", request.URL))
	}
	fetch := r.Options.Build.FetchGit
	if fetch == nil {
		fetch = gitcontext.Local
	}
	dir, remove, err := fetch(ctx, request)
	if err != nil {
		return "", err
	}
	r.checkouts[key] = checkout{dir: dir, remove: remove}
	return dir, nil
}

// removeCheckouts removes the files of all fetched repositories.
func (r *buildReader) removeCheckouts() {
	for _, c := range r.checkouts {
		c.remove()
	}
}

// gitToken returns the credentials for a repository: those from its URL, or the build secret that BuildKit would use.
func (b *imageBuild) gitToken(g *compose.GitContext) secret.Value {
	u, err := url.Parse(g.URL)
	if !g.Login.IsZero() || err != nil {
		return g.Login
	}
	token, ok := b.Secrets["GIT_AUTH_TOKEN."+u.Host]
	if !ok {
		token = b.Secrets["GIT_AUTH_TOKEN"]
	}
	return secret.New(string(token.Reveal()))
}

// dockerfile returns the path of a build's Dockerfile. The Compose file gives a relative path only for a git context.
func (d contextDir) dockerfile(file string) (string, error) {
	if file == "" || d.checkout == "" || filepath.IsAbs(file) {
		return file, nil
	}
	path := filepath.Join(d.path, file)
	if err := errors.Join(d.checkInside(path), d.checkInside(path+".dockerignore")); err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("its build context in the git repository has no file %s", file)
	}
	return path, nil
}

// checkInside returns an error if a path in a git repository leads out of the repository. Otherwise, the author of the
// repository could use a symbolic link to get the user's files into an image.
func (d contextDir) checkInside(path string) error {
	if d.checkout == "" {
		return nil
	}
	root, err := os.OpenRoot(d.checkout)
	if err != nil {
		return err
	}
	defer root.Close()
	name := strings.TrimPrefix(path, d.checkout+string(filepath.Separator))
	if path == d.checkout {
		name = "."
	}
	if _, err := root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is not a path inside the git repository", filepath.ToSlash(name))
	}
	return nil
}

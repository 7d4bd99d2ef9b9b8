package git

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/config"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

const (
	// maxConfigFile is the maximum size of a .gitmodules, .lfsconfig or .gitattributes file.
	maxConfigFile = 1 << 20
	// listTimeout is how long a submodule's server may take to list its refs.
	listTimeout = 30 * time.Second
)

// submodule is a git tree's reference to a commit of another repository.
type submodule struct {
	path   string
	commit plumbing.Hash
}

// parseConfig parses a file in the format of git's configuration.
func parseConfig(name string, data []byte) (*config.Config, error) {
	text, _ := userfile.Text(name, data) // The decoder reports invalid bytes.
	c := config.New()
	if err := config.NewDecoder(bytes.NewReader(text)).Decode(c); err != nil {
		return nil, fmt.Errorf("%s is malformed: %w", name, err)
	}
	return c, nil
}

// submoduleSettings returns the section of .gitmodules that describes the submodule at a path.
func submoduleSettings(gitmodules []byte, dir string) (*config.Subsection, error) {
	c, err := parseConfig(".gitmodules", gitmodules)
	if err != nil {
		return nil, err
	}
	for _, s := range c.Section("submodule").Subsections {
		if path.Clean(s.Option("path")) == dir && s.Option("url") != "" {
			return s, nil
		}
	}
	return nil, errors.New(".gitmodules has no URL for it")
}

// fetchSubmodule checks out a submodule at the given path of the checkout. parentURL and gitmodules belong to the
// repository that contains the submodule.
func (lf *linkFetcher) fetchSubmodule(ctx context.Context, parentURL string, gitmodules []byte, s submodule, name string) error {
	if lf.submodules++; lf.submodules > maxSubmodules {
		return fmt.Errorf("a commit can have at most %d submodules", maxSubmodules)
	}
	settings, err := submoduleSettings(gitmodules, s.path)
	if err != nil {
		return err
	}
	if settings.Option("update") == "none" { // git leaves the directory of such a submodule empty.
		return lf.replacePlaceholder(name, placeholder.Submodule, func(dir string) error { return os.Mkdir(dir, 0o755) })
	}
	repository, err := submoduleRequest(lf.main, parentURL, settings.Option("url"))
	if err != nil {
		return err
	}
	moved, content, err := lf.checkOutSubmodule(ctx, repository, s.commit, name)
	switch {
	case errors.Is(err, errNeedsCredentials) && lf.main.OwnRepositoryOnly:
		return fmt.Errorf("%s asks for credentials, which the preview of a branch gets only with --preview-allow secret:NAME", repository.URL)
	case errors.Is(err, errNeedsCredentials):
		return fmt.Errorf("%s asks for credentials, which are sent only to the server of the main repository", repository.URL)
	case err != nil:
		return fmt.Errorf("%s: %w", repository.URL, err)
	}
	lf.fetch(ctx, moved, content, name)
	return nil
}

// checkOutSubmodule writes the files of a submodule's commit. It returns the submodule's repository after any redirect,
// and the content that the commit refers to.
func (lf *linkFetcher) checkOutSubmodule(ctx context.Context, f api.GitFetch, commit plumbing.Hash, name string) (api.GitFetch, *linked, error) {
	objects, err := newStore(filepath.Dir(lf.main.Dir))
	if err != nil {
		return f, nil, err
	}
	defer objects.Close()
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	s, err := connect(listing, f)
	if err != nil {
		return f, nil, err
	}
	defer s.Close()
	if err := s.downloadPinned(ctx, f, commit, objects); err != nil {
		return f, nil, err
	}
	content, err := lf.inspect(objects, commit, name+"/")
	if err != nil {
		return f, nil, err
	}
	return s.repository(f), content, lf.replacePlaceholder(name, placeholder.Submodule, func(dir string) error {
		_, err := checkOut(objects, commit, dir)
		return err
	})
}

// downloadPinned downloads a commit that need not be the tip of a branch. Some servers only send what they advertise.
// Like git, it then downloads the history of all branches and tags.
func (s *session) downloadPinned(ctx context.Context, f api.GitFetch, commit plumbing.Hash, into *store) error {
	err := s.download(ctx, into, true, commit)
	if err == nil || ctx.Err() != nil || errors.As(err, new(commitError)) {
		return err
	}
	again, err := connect(ctx, f)
	if err != nil {
		return err
	}
	defer again.Close()
	tips := map[plumbing.Hash]bool{}
	for name, hash := range again.refs.References {
		if strings.HasPrefix(name, "refs/heads/") || strings.HasPrefix(name, "refs/tags/") {
			tips[hash] = true
		}
	}
	if err := again.download(ctx, into, false, slices.Collect(maps.Keys(tips))...); err != nil {
		return err
	}
	if _, found := into.objects[commit]; !found {
		return fmt.Errorf("the repository does not have commit %s: push that commit", api.ShortCommit(commit.String()))
	}
	return nil
}

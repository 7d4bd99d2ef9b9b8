package git

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// A commit only refers to its submodules and Git LFS files. checkOut writes a dangling symlink for each of them, and
// this file replaces the symlinks with the content. Content that cannot be fetched does not fail the fetch, because the
// deployment may not need it. It keeps its symlink, and is listed in the result.

const (
	// linkedTimeout is the timeout for all submodules and Git LFS files of a commit. It is shorter than the leader's
	// timeout for the whole fetch, so that an unresponsive server of an unused submodule cannot stop deployments.
	linkedTimeout = 7 * time.Minute
	maxSubmodules = 100
	maxReason     = 300
	// maxLinkedPaths limits the total length of the paths of all submodules and Git LFS files. The daemon holds those
	// that were not fetched in its memory, and a few bytes of git trees can expand to hundreds of megabytes of paths.
	maxLinkedPaths = 16 << 20
)

var errTooManyPaths = commitError(fmt.Sprintf("the commit is too large: the paths of its submodules and Git LFS files "+
	"can have at most %d MiB in total", maxLinkedPaths>>20))

// linked is the content that one commit refers to, with the files that say where to get it.
type linked struct {
	submodules            []submodule
	lfsFiles              []lfsFile
	gitmodules, lfsconfig []byte
	// pathBytes is the length of their paths in the checkout, added to that of the repositories that came earlier.
	// prefixLen is the length of the repository's own path there.
	pathBytes, prefixLen int
}

// find lists the submodules and Git LFS files of a git tree. dir is the tree's path in its repository.
func (l *linked) find(objects *store, tree plumbing.Hash, dir string) error {
	entries, err := readTree(objects, tree)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		switch {
		case e.Mode == filemode.Dir:
			err = l.find(objects, e.Hash, name)
		case e.Mode == filemode.Submodule:
			l.submodules = append(l.submodules, submodule{path: name, commit: e.Hash})
			l.pathBytes += l.prefixLen + len(name)
		case e.Mode == filemode.Symlink:
		case name == ".gitmodules":
			l.gitmodules, err = readSmallBlob(objects, e.Hash, maxConfigFile)
		case name == ".lfsconfig":
			l.lfsconfig, err = readSmallBlob(objects, e.Hash, maxConfigFile)
		default:
			var data []byte
			if data, err = readSmallBlob(objects, e.Hash, maxPointer); isPointer(data) {
				l.lfsFiles = append(l.lfsFiles, parsePointer(name, e.Mode, data))
				l.pathBytes += l.prefixLen + len(name)
			}
		}
		if err != nil {
			return err
		}
		if l.pathBytes > maxLinkedPaths {
			return errTooManyPaths
		}
	}
	return nil
}

// linkFetcher fetches the submodules and Git LFS files of a commit, and those of its submodules.
type linkFetcher struct {
	// main is the request for the stack's own repository, with the host key that its server has presented.
	main api.GitFetch
	// used counts the files of all repositories, because the limits of a commit apply to their sum.
	used       counter
	submodules int
	pathBytes  int
	unfetched  []api.GitUnfetched
}

// fetchLinked completes the checkout of a commit in f.Dir, and returns what it could not fetch.
func fetchLinked(ctx context.Context, f api.GitFetch, s *session, objects *store, commit plumbing.Hash) ([]api.GitUnfetched, error) {
	f.HostKey, f.Credentials = s.hostKey, secret.NewBytes(withUserOfURL(f.URL, f.Credentials.Reveal()))
	lf := &linkFetcher{main: f}
	content, err := lf.inspect(objects, commit, "")
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, linkedTimeout)
	defer cancel()
	lf.fetch(limited, s.repository(f), content, "")
	return lf.unfetched, ctx.Err()
}

// inspect adds a commit's files to the size of the checkout, and lists the content that the commit refers to. dir is
// the commit's directory in the checkout.
func (lf *linkFetcher) inspect(objects *store, commit plumbing.Hash, dir string) (*linked, error) {
	tree, _, err := readCommit(objects, commit)
	if err != nil {
		return nil, err
	}
	used := lf.used
	used.objects = objects
	if err := used.addTree(tree, len(dir)); err != nil {
		return nil, err
	}
	content := &linked{pathBytes: lf.pathBytes, prefixLen: len(dir)}
	if err := content.find(objects, tree, "."); err != nil {
		return nil, err
	}
	lf.used, lf.pathBytes = used, content.pathBytes
	return content, nil
}

// fetch fetches the content that a commit of the given repository refers to. dir is the commit's directory in the checkout.
func (lf *linkFetcher) fetch(ctx context.Context, repository api.GitFetch, content *linked, dir string) {
	lf.fetchLFS(ctx, repository, content, dir)
	for _, s := range content.submodules {
		name := path.Join(dir, s.path)
		if err := lf.fetchSubmodule(ctx, repository.URL, content.gitmodules, s, name); err != nil {
			lf.skip(name, placeholder.Submodule, err)
		}
	}
}

// skip records that a path of the checkout could not be fetched.
func (lf *linkFetcher) skip(name, kind string, err error) {
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("the server did not respond in time")
	}
	reason, _, _ := strings.Cut(err.Error(), "\n")
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
	lf.unfetched = append(lf.unfetched, api.GitUnfetched{Path: name, Kind: kind, Reason: reason})
}

// replacePlaceholder lets write create a path of the checkout. If write fails, the path gets its dangling symlink back.
// The parents of the path are directories that checkOut has created, so the path cannot lead out of the checkout.
func (lf *linkFetcher) replacePlaceholder(name, kind string, write func(file string) error) error {
	file := lf.pathOf(name)
	if err := os.Remove(file); err != nil {
		return fmt.Errorf("replace the placeholder: %w", errors.Unwrap(err))
	}
	if err := write(file); err != nil {
		return errors.Join(err, os.RemoveAll(file), os.Symlink(placeholder.Target(kind), file))
	}
	return nil
}

func (lf *linkFetcher) pathOf(name string) string {
	return filepath.Join(lf.main.Dir, filepath.FromSlash(name))
}

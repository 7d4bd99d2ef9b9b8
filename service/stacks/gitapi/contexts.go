package gitapi

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// These limits apply to the repositories that the builds of one commit make the leader download. Their files stay on the
// leader's disk until the deployment ends.
const (
	maxContexts     = 16
	maxContextBytes = 4 << 30
)

var errContextsTooLarge = fmt.Errorf("the git repositories that the builds of a commit use can have at most %d GiB in total", maxContextBytes>>30)

// contextFetcher fetches the git repositories that the builds of a commit use as contexts. The deployment's own process
// must not connect anywhere, because its sandbox has no check of addresses.
type contextFetcher struct {
	*deployment
	count int
	bytes int64
}

// listenForContexts opens the socket for a deployment's process, and returns the function that serves it until ctx ends.
func (d *deployment) listenForContexts(ctx context.Context) (serve func()) {
	if d.Listen == nil {
		return func() {}
	}
	l, err := d.Listen(d.dir, gitcontext.Socket)
	if err != nil {
		// Only a commit that builds from another repository fails, and its error names the socket.
		d.log.Warn("cannot open the socket for build contexts", zap.Error(err))
		return func() {}
	}
	fetcher := &contextFetcher{deployment: d}
	return func() { gitcontext.Serve(ctx, l, fetcher.fetchContext) }
}

// fetchContext writes a commit into the deployment's sandbox, and returns its path there.
func (f *contextFetcher) fetchContext(ctx context.Context, r gitcontext.Request) (string, error) {
	if f.count++; f.count > maxContexts {
		return "", fmt.Errorf("the builds of a commit can use at most %d git repositories", maxContexts)
	}
	if f.bytes > maxContextBytes {
		return "", errContextsTooLarge
	}
	request, err := f.request(r)
	if err != nil {
		return "", err
	}
	select {
	case f.fetches <- struct{}{}:
		defer func() { <-f.fetches }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	name := fmt.Sprint("context-", f.count)
	request.Dir = filepath.Join(f.dir, name)
	request.ForBuild = true
	if err := gitcontext.Outcome(f.Control.Repositories.Fetch(ctx, request)); err != nil {
		_ = os.RemoveAll(request.Dir) // The end of the deployment removes what is left, and logs a failure.
		return "", err
	}
	if f.bytes += sizeOf(request.Dir); f.bytes > maxContextBytes {
		return "", errContextsTooLarge
	}
	return "/" + name, nil
}

// sizeOf returns the total size of the files and directories in dir.
func sizeOf(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error { // The build reports what cannot be read.
		if err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

// request decides how a repository is fetched, with the rights that the stack's requester has now. The stack's
// credentials go only to the server of the stack's own repository.
func (f *contextFetcher) request(r gitcontext.Request) (api.GitFetch, error) {
	if err := git.CheckURL(r.URL); err != nil {
		return api.GitFetch{}, fmt.Errorf("the URL %w", err)
	}
	g, err := find(f.Control.View(), f.job.Stack)
	if err != nil {
		return api.GitFetch{}, err
	}
	from, err := sourceOf(f.Control, g)
	if err != nil {
		return api.GitFetch{}, err
	}
	// The stack may have got other settings and another requester since the deployment began.
	if g.Given != f.record.Given {
		return api.GitFetch{}, errReplaced
	}
	request := api.GitFetch{URL: r.URL, Ref: r.Ref, Credentials: secret.NewBytes([]byte(r.Token.Reveal())), Guarded: from.by.IsGuarded(g.Stack)}
	if !r.Token.IsZero() || from.request.OwnRepositoryOnly {
		return request, nil
	}
	if credentials := git.CredentialsFor(r.URL, g.URL, from.credentials); credentials != nil {
		request.Credentials, request.HostKey = secret.NewBytes(credentials), g.HostKey
	}
	return request, nil
}

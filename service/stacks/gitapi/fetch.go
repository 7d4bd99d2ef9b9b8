package gitapi

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// fetch downloads the ref's commit and prepares its deployment. It returns nil if there is no new commit.
// again is set if a recheck or a retry has decided to deploy the last commit again.
func (f *follower) fetch(ctx context.Context, g *api.GitStack, have string, again *repeat) (*deployment, error) {
	if g.PreviewOf != "" && have != "" && g.Asked == g.Looked && g.Problem == "" {
		return nil, nil // The original stack's poll finds new commits.
	}
	if g.Pinned() && strings.EqualFold(g.Ref, have) && len(g.PreviewBranches) == 0 {
		_, err := ownerOf(f.Control, g)
		return nil, err // A pinned commit cannot change, so do not send the credentials to the git server again.
	}
	from, err := sourceOf(f.Control, g)
	if err != nil {
		return nil, err
	}
	select {
	case f.fetches <- struct{}{}:
		defer func() { <-f.fetches }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	if len(g.WaitForChecks) == 0 {
		return f.download(ctx, g, from, have, again)
	}
	return f.downloadChecked(ctx, g, from, have, again)
}

// downloadChecked is download for a commit whose checks have succeeded. It notes a commit that waits in f.waiting.
func (f *follower) downloadChecked(ctx context.Context, g *api.GitStack, from source, have string, again *repeat) (*deployment, error) {
	for {
		head, err := f.askRepository(ctx, g, from.request)
		if err != nil {
			return nil, err
		}
		checked := head.Hash
		if f.waiting = f.awaitedChecks(ctx, g, from, head.Hash); f.waiting != nil {
			// New variables or a lost image must not wait for the tests of another commit.
			checked, from.request.Ref = g.Passed, g.Passed
		}
		if checked == "" || checked == have {
			return nil, nil
		}
		d, err := f.download(ctx, g, from, have, again)
		if d == nil || d.job.Commit == checked {
			return d, err
		}
		d.discard() // The branch has moved since the checks were read.
		from.request.Ref = g.Ref
	}
}

// askRepository sends a request to the git server, and passes on the branches in the response.
func (f *follower) askRepository(ctx context.Context, g *api.GitStack, request api.GitFetch) (api.GitCommit, error) {
	if request.Ref == g.Ref {
		request.Branches = strings.Join(g.PreviewBranches, " ")
	}
	found, err := f.Control.Repositories.Fetch(ctx, request)
	if err == nil && request.Branches != "" {
		f.offerBranches(branchList{given: g.Given, commits: found.Branches})
	}
	return found, err
}

func (f *follower) download(ctx context.Context, g *api.GitStack, from source, have string, again *repeat) (*deployment, error) {
	d := &deployment{
		follower: f, dir: filepath.Join(f.Dir, api.NewID()), as: from.by.Caller(), target: newStatusTarget(g, from.secrets, from.request.Guarded),
	}
	from.request.Dir, from.request.Have = filepath.Join(d.dir, Files), have
	found, err := f.askRepository(ctx, g, from.request)
	if err != nil || found.Hash == have {
		d.discard()
		return nil, err
	}
	d.refused = found.Refused
	d.job = api.GitJob{GitSpec: g.GitSpec, Commit: found.Hash, Keys: secret.New(string(from.ageKeys))}
	d.job.RetryImages = g.Last == nil || g.Last.Given != g.Given || again != nil && again.retriesImages
	d.record = api.GitDeployment{
		Given: g.Given, Asked: g.Asked, Commit: found.Hash, Subject: found.Subject, State: api.GitDeploying, StartedAt: f.Control.Now().UTC(),
	}
	d.record.Author = found.Author
	d.record.Rollbacks = strings.Join(slices.Sorted(maps.Values(rollbacksByUsers(f.Control.View(), g.Stack))), ",")
	d.setUnfetched(found.Unfetched, g.Live)
	switch {
	case found.Refused != "":
		d.record.Retries = maxRetries // Downloading this commit again cannot succeed.
	case again != nil && found.Hash == g.Last.Commit:
		d.record.Retries, d.record.NewImages = again.retries, again.newImages
		d.record.Outages = again.outages
	case repeatsDeployedCommit(g, found.Hash):
		d.markAsRebuild()
	}
	return d, nil
}

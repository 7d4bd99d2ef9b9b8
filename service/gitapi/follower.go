package gitapi

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/git"
	"shoal/internal/notify"
	"shoal/internal/secret"
)

const (
	// Every is how often a repository is looked at unasked.
	Every    = time.Minute
	maxPause = 30 * time.Minute
	// fetchTimeout bounds the download of a commit, and maxFetches how many are under way at once.
	fetchTimeout = 10 * time.Minute
	maxFetches   = 8
	// Files is the name of the folder with a commit's files, in the directory that Deploy gets.
	Files = "repository"
)

// Leader deploys the commits of all stacks that follow a repository.
type Leader struct {
	Control *control.Control
	// Dir is where commits are while they are deployed.
	Dir   string
	Every time.Duration
	// Deploy carries out a job with the rights of a caller, and writes its output. It returns soon after ctx ends.
	Deploy func(ctx context.Context, dir string, job api.GitJob, as access.Caller, out io.Writer) api.GitResult
	// SetStatus is git.SetStatus.
	SetStatus func(ctx context.Context, address, token string, guarded bool, s git.Status) error
}

// Run runs while this manager leads.
func (l Leader) Run(ctx context.Context) error {
	if err := os.RemoveAll(l.Dir); err != nil { // left by a daemon that was killed
		l.Control.Log.Warn("cannot remove old commits", zap.Error(err))
	}
	var running sync.WaitGroup
	defer running.Wait()
	followers, fetches := map[string]*follower{}, make(chan struct{}, maxFetches)
	return l.Control.Store.RunOnChange(ctx, func() time.Duration {
		stacks := &l.Control.View().GitStacks
		for id, f := range followers {
			if _, ok := stacks.Get(id); !ok {
				f.stop()
				delete(followers, id)
			}
		}
		for g := range stacks.All() {
			f := followers[g.ID]
			if f == nil {
				until, stop := context.WithCancel(ctx)
				f = &follower{Leader: l, id: g.ID, log: l.Control.Log.With(zap.String("stack", g.Stack)), asked: notify.NewChan(), fetches: fetches, stop: stop}
				followers[g.ID] = f
				ended := make(chan struct{})
				l.Control.Followers.Store(g.ID, ended)
				running.Go(func() {
					defer close(ended)
					defer l.Control.Followers.CompareAndDelete(g.ID, ended)
					f.run(until)
				})
			}
			if g.Asked > f.told && !g.Settled(g.Asked) {
				f.told = g.Asked
				f.asked.Notify()
			}
		}
		return 0
	}, api.KindGitStack)
}

// follower follows the repository of one stack.
type follower struct {
	Leader
	id      string
	log     *zap.Logger
	asked   notify.Chan
	told    uint64 // the last request that asked was notified of
	fetches chan struct{}
	stop    context.CancelFunc

	last *deployment // the last that this leader began
}

func (f *follower) run(ctx context.Context) {
	defer func() { f.last.end(errStopped) }()
	next := time.NewTimer(rand.N(f.Every)) // a new leader does not ask for all repositories at once
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.asked:
		case <-next.C:
		}
		pause, began := f.Every, time.Now()
		running := f.last.running() // first: a deployment stores its result before it ends
		if g, ok := f.Control.View().GitStacks.Get(f.id); ok && !f.look(ctx, g, deployed(g, running)) {
			pause = min(max(pause, 10*time.Since(began)), maxPause) // a download that fails each time must not go on all day
		}
		next.Reset(pause)
	}
}

// deployed returns the commit that needs no deployment; "" if any does. One that has failed is not tried again, but
// one that an earlier leader has not finished is.
func deployed(g *api.GitStack, running bool) string {
	if g.Last == nil || g.Last.Given != g.Given || g.Last.State == api.GitDeploying && !running {
		return ""
	}
	return g.Last.Commit
}

// look fetches the ref's commit and begins to deploy it, unless it is have. That ends the deployment of an earlier
// one, which may never converge. It reports whether the repository could be read.
func (f *follower) look(ctx context.Context, g *api.GitStack, have string) bool {
	d, err := f.fetch(ctx, g, have)
	if ctx.Err() != nil {
		d.discard()
		return false
	}
	problem := ""
	if err != nil {
		if problem = err.Error(); problem != g.Problem {
			f.log.Warn("cannot read a stack's repository", zap.Error(err))
		}
	}
	if d != nil {
		f.last.end(errReplaced)
	}
	outdated := false
	stored := f.change(ctx, func(now *api.GitStack) bool {
		if outdated = now.Given != g.Given; outdated || d == nil && now.Looked == g.Asked && now.Problem == problem {
			return false
		}
		if now.Looked, now.Problem = g.Asked, problem; d != nil {
			now.Last = api.Clone(&d.record)
		}
		return true
	})
	if d == nil || !stored || outdated {
		d.discard()
		return err == nil
	}
	f.last = d
	d.begin(ctx)
	return true
}

// fetch returns the deployment of a new commit; nil if there is none.
func (f *follower) fetch(ctx context.Context, g *api.GitStack, have string) (*deployment, error) {
	by, err := f.Control.For(g.Requester)
	if err != nil {
		return nil, fmt.Errorf("%w; then give \"shoal stack deploy --git\" again", err)
	}
	if g.Pinned() && strings.EqualFold(g.Ref, have) {
		return nil, nil // there can be no news, so the server does not get the credentials again
	}
	given, err := secretsOf(by, &g.GitSpec)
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
	d := &deployment{follower: f, dir: filepath.Join(f.Dir, api.NewID()), as: by.Caller(), token: secret.New(given.statusToken), guarded: by.IsGuarded(g.Stack)}
	found, err := f.Control.Repositories.Fetch(ctx, api.GitFetch{
		URL: g.URL, Ref: g.Ref, HostKey: g.HostKey, Credentials: secret.NewBytes(given.credentials), Guarded: d.guarded,
		Dir: filepath.Join(d.dir, Files), Have: have,
	})
	if err != nil || found.Hash == have {
		d.discard()
		return nil, err
	}
	d.refused = found.Refused
	d.job = api.GitJob{GitSpec: g.GitSpec, Commit: found.Hash, Keys: secret.New(string(given.ageKeys))}
	d.record = api.GitDeployment{Given: g.Given, Commit: found.Hash, Subject: found.Subject, State: api.GitDeploying, StartedAt: f.Control.Now().UTC()}
	return d, nil
}

// change stores what edit makes of the stack, unless it reports that nothing changes. It tries until ctx ends, and
// reports whether it has succeeded.
func (f *follower) change(ctx context.Context, edit func(*api.GitStack) bool) bool {
	for {
		exists := false
		err := f.Control.Store.Update(ctx, func(tx *store.Tx) error {
			var g *api.GitStack
			if g, exists = tx.GitStacks.Get(f.id); !exists {
				return nil
			}
			if g = api.Clone(g); !edit(g) {
				return nil
			}
			return tx.Put(g)
		})
		if err == nil {
			return exists
		}
		if !notify.Sleep(ctx, time.Second) {
			return false
		}
		f.log.Warn("cannot store the state of a stack that follows a repository", zap.Error(err))
	}
}

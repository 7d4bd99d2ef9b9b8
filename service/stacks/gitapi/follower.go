package gitapi

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// Every is the interval at which a git repository is polled for new commits.
	Every    = time.Minute
	maxPause = 30 * time.Minute
	// fetchTimeout is the timeout for downloading a commit. maxFetches is the maximum number of concurrent downloads.
	fetchTimeout = 10 * time.Minute
	maxFetches   = 8
	// Files is the name of the subdirectory that contains a commit's files, inside the directory that is
	// passed to Deploy.
	Files = "repository"
)

// Leader deploys new commits for all stacks that deploy from git.
type Leader struct {
	Control *control.Control
	// Dir is the directory in which commits are checked out while they are being deployed.
	Dir   string
	Every time.Duration
	// Deploy runs a deployment job with the permissions of a caller and writes its output to out. It returns
	// soon after ctx is canceled.
	Deploy func(ctx context.Context, dir string, job api.GitJob, as access.Caller, out io.Writer) api.GitResult
	// Listen opens a Unix socket in the directory that is passed to Deploy. Without it, builds cannot use other
	// repositories as their contexts.
	Listen func(dir, name string) (net.Listener, error)
	// SetStatus reports a commit's deployment status to the git server. Its signature is that of git.SetStatus.
	SetStatus func(ctx context.Context, address, token string, guarded bool, s git.Status) error
	// ReadChecks is git.ReadChecks.
	ReadChecks func(context.Context, git.CheckQuery) (map[string]api.GitCheckState, error)
	// Registries returns a client that asks registries for new images.
	Registries func() serviceapi.Registries
}

// Run polls the repositories and deploys new commits for as long as this manager is the leader.
func (l Leader) Run(ctx context.Context) error {
	if err := os.RemoveAll(l.Dir); err != nil { // Remove checkouts that a killed daemon left behind.
		l.Control.Log.Warn("cannot remove old git checkouts", zap.Error(err))
	}
	l.Control.GitPlanner.Store(new(control.GitPlanner(l.plan)))
	defer l.Control.GitPlanner.Store(nil)
	var running reconcile.Workers[string]
	defer running.Wait()
	followers, fetches := map[string]*follower{}, make(chan struct{}, maxFetches)
	previewFetches := make(chan struct{}, maxFetches/2)
	return l.Control.Store.RunOnChange(ctx, func() time.Duration {
		stacks := &l.Control.View().GitStacks
		for id := range followers {
			if _, ok := stacks.Get(id); !ok {
				running.Stop(id)
				delete(followers, id)
			}
		}
		for g := range stacks.All() {
			f := followers[g.ID]
			if f == nil {
				log := l.Control.Log.With(zap.String("stack", g.Stack))
				f = &follower{Leader: l, id: g.ID, log: log, asked: notify.NewChan(), fetches: fetches, branches: make(chan branchList, 1)}
				if g.PreviewOf != "" {
					f.fetches = previewFetches
				}
				followers[g.ID] = f
				ended := make(chan struct{})
				l.Control.Followers.Store(g.ID, ended)
				running.Start(ctx, g.ID, func(ctx context.Context) {
					defer close(ended)
					defer l.Control.Followers.CompareAndDelete(g.ID, ended)
					f.run(ctx, g)
				})
			}
			if g.Asked > f.told && (!g.CheckFinished(g.Asked) || g.PendingRecheck != 0) {
				f.told = g.Asked
				f.asked.Notify()
			}
			if !slices.Equal(f.lost, g.LostImages) {
				f.lost = g.LostImages
				f.asked.Notify()
			}
		}
		return 0
	}, api.KindGitStack)
}

// follower polls the git repository of one stack and deploys its new commits.
type follower struct {
	Leader
	id    string
	log   *zap.Logger
	asked notify.Chan
	// told is the number of the last request to poll the repository immediately for which this poller was woken.
	told uint64
	// lost is the list of images that no node has anymore, as of the last time that this poller was woken
	// because of such images.
	lost     []api.LostImage
	fetches  chan struct{}
	branches chan branchList

	// waiting is the value for api.GitStack.Waiting during a poll.
	waiting *api.GitWait
	// hasToken is set if the checks are read with a token. Without one, GitHub allows only 60 requests an hour.
	hasToken bool
	// limitedUntil is the end of a rate limit of the server's API. New settings, which limitedGiven counts, may have another token.
	limitedUntil time.Time
	limitedGiven uint64
	// reportedCommit is the last commit whose status says that its download has failed.
	reportedCommit string

	statuses statusQueue

	last *deployment // the last deployment that this leader started
}

// run follows a stack until ctx is canceled. seen is the stack's state when the follower starts.
func (f *follower) run(ctx context.Context, seen *api.GitStack) {
	inherited := seen.Last
	f.resumeStatus(seen)
	defer func() {
		f.last.end(errStopped)
		f.closeStatuses(ctx, seen, inherited)
	}()
	var previews sync.WaitGroup
	defer previews.Wait()
	previews.Go(func() { f.followBranches(ctx) })
	// Use a random initial delay, so that a new leader does not poll all repositories at once.
	next := time.NewTimer(rand.N(f.Every))
	defer next.Stop()
	var awaited <-chan struct{} // awaited is closed at the end of the deployment that a recheck waits for.
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.asked:
		case <-awaited:
		case <-next.C:
		}
		if g, ok := f.Control.View().GitStacks.Get(f.id); ok && !f.last.running() {
			seen = g
			f.retryStatuses(ctx, g)
		}
		pause, began := f.Every, time.Now()
		// Check this before reading the store, because a deployment stores its result before it stops running.
		before, running := f.last, f.last.running()
		f.forgetRefusedRebuild(ctx)
		v := f.Control.View()
		if g, ok := v.GitStacks.Get(f.id); ok && !f.poll(ctx, g, deployed(v, g, running, f.Control.Now()), running) {
			// Back off, so that a download that always fails does not run all day.
			pause = min(max(pause, 10*time.Since(began)), maxPause)
		} else if f.hasToken && expectsChecksSoon(f.waiting, f.Control.Now()) {
			pause /= eagerPolls
		}
		awaited = nil
		if g, ok := f.Control.View().GitStacks.Get(f.id); ok && g.PendingRecheck != 0 && (running || f.last != before) {
			awaited = f.last.ended
		}
		next.Reset(pause)
	}
}

// deployed returns the commit that does not need to be deployed again, or "" if any commit should be
// deployed. A commit whose deployment failed is not retried. A commit is deployed again if an earlier leader
// did not finish it, or if one of its images was lost.
func deployed(v *store.View, g *api.GitStack, running bool, now time.Time) string {
	if g.Last == nil || g.Last.Given != g.Given || g.Last.State == api.GitDeploying && !running || needsRebuild(v, g, now) {
		return ""
	}
	return g.Last.Commit
}

// poll fetches the commit that the ref points to and starts to deploy it, unless that commit is have. This
// cancels the deployment of an earlier commit, which might never converge. poll reports whether the
// repository could be read. running is true if a deployment is in progress.
func (f *follower) poll(ctx context.Context, g *api.GitStack, have string, running bool) bool {
	f.waiting = g.Waiting
	d, err := f.fetch(ctx, g, have, nil)
	recheck, recheckProblem := recheckOf(g), ""
	// A failed poll ends a new call, but not a call that has been waiting for a deployment.
	if recheck != 0 && d == nil && have != "" && !running && (err == nil || g.PendingRecheck != 0) {
		var again *repeat
		if again, recheckProblem = f.recheck(ctx, g, recheck); again != nil {
			if d, err = f.fetch(ctx, g, "", again); err != nil {
				recheckProblem = fmt.Sprintf("repository %s: %v", g.URL, err)
			}
		}
	}
	if d == nil && err == nil && have != "" && !running {
		if again := f.retryAfterOutage(g); again != nil {
			d, err = f.fetch(ctx, g, "", again)
		}
	}
	// A deployment may miss an image that is pushed while it runs, or leave out an image that was rolled back. So a
	// recheck is finished only when it has found no reason to deploy.
	if d == nil && !running {
		recheck = 0
	}
	if ctx.Err() != nil {
		d.discard()
		return false
	}
	problem := ""
	if err != nil {
		if problem = err.Error(); problem != g.Problem {
			f.log.Warn("cannot read a stack's git repository", zap.Error(err))
		}
		if g.PreviewOf != "" {
			f.reportFailedDownload(ctx, g)
		}
	}
	if d != nil {
		f.last.end(errReplaced)
		d.cancelAbandonedStatus(ctx, g.Last, running)
	}
	outdated := false
	stored := f.change(ctx, func(now *api.GitStack) bool {
		outdated = now.Given != g.Given
		unchanged := d == nil && now.Looked == g.Asked && now.Problem == problem && now.PendingRecheck == recheck && specs.Same(now.Waiting, f.waiting)
		if outdated || unchanged {
			return false
		}
		now.Looked, now.Problem, now.PendingRecheck = g.Asked, problem, recheck
		now.Waiting = f.waiting
		if d != nil && len(g.WaitForChecks) > 0 {
			now.Passed = d.job.Commit
		}
		if d != nil || g.Asked > g.Looked || g.PendingRecheck != 0 {
			now.RecheckProblem = recheckProblem
		}
		if d != nil {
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

// change applies edit to the stack's git state and stores the result, unless edit returns false. It retries
// until ctx is canceled, and reports whether it succeeded.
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
		f.log.Warn("cannot store the state of a stack that deploys from git", zap.Error(err))
	}
}

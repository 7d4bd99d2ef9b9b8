package gitapi

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
)

// A commit whose status is "pending" must get a final status, or GitLab keeps its pipeline running forever. This file
// delivers final statuses in spite of an unavailable git server and a change of leaders.

const (
	// reportTimeout is the timeout for setting a commit status. It limits how long an unresponsive git server can
	// delay the next deployment.
	reportTimeout = 10 * time.Second
	// maxUnsent is how many final statuses of a stack wait for a retry. maxStatusPause is the longest time between retries.
	maxUnsent      = 10
	maxStatusPause = time.Hour
	// notReportedYet is stored in api.GitDeployment.Unreported until the git server has answered.
	notReportedYet = "the commit status is being set"
)

// statusTarget is the repository that gets a stack's commit statuses.
type statusTarget struct {
	url, api string
	token    secret.Value // token is zero if no statuses are set.
	guarded  bool         // guarded is as in api.GitFetch.
}

// statusTargetOf reads the token with the current rights of the stack's owner. A preview uses the token of its original stack.
func statusTargetOf(c *control.Control, g *api.GitStack) (statusTarget, error) {
	original, err := originalOf(c, g)
	if err != nil {
		return statusTarget{}, err
	}
	owner, err := ownerOf(c, original)
	if err != nil {
		return statusTarget{}, err
	}
	given, err := secretsOf(owner, &original.GitSpec)
	if err != nil {
		return statusTarget{}, err
	}
	return newStatusTarget(original, given, owner.IsGuarded(original.Stack)), nil
}

func newStatusTarget(g *api.GitStack, given secrets, guarded bool) statusTarget {
	return statusTarget{url: g.URL, api: g.StatusURL, token: secret.New(given.statusToken), guarded: guarded}
}

// sendStatus makes one attempt to set a commit status.
func (l Leader) sendStatus(ctx context.Context, to statusTarget, status git.Status) error {
	if to.token.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	status.API = to.api
	return l.SetStatus(ctx, to.url, to.token.Reveal(), to.guarded, status)
}

// unsentStatus is a final status that the repository at url has not accepted yet.
type unsentStatus struct {
	git.Status
	url string
}

// statusQueue holds the unsent statuses of a stack, the oldest first. It belongs to the running deployment, and to the
// follower while no deployment runs.
type statusQueue struct {
	unsent []unsentStatus
	// retryAt is the time of the next retry, and pause is the time between the last two attempts.
	retryAt time.Time
	pause   time.Duration
}

func (q *statusQueue) remove(commit string) {
	q.unsent = slices.DeleteFunc(q.unsent, func(s unsentStatus) bool { return s.Commit == commit })
}

func (q *statusQueue) add(url string, status git.Status) {
	q.remove(status.Commit)
	q.unsent = append(q.unsent, unsentStatus{Status: status, url: url})
	q.unsent = q.unsent[max(0, len(q.unsent)-maxUnsent):]
	q.retryAt, q.pause = time.Time{}, 0
}

// report sets a commit status, and queues a final status that has failed. It is not canceled with ctx, because the server
// could still apply a canceled request after the next status.
func (d *deployment) report(ctx context.Context, status git.Status) error {
	if d.target.token.IsZero() {
		return nil
	}
	d.statuses.remove(status.Commit)
	err := d.sendStatus(context.WithoutCancel(ctx), d.target, status)
	if err != nil && status.State != git.Pending {
		d.statuses.add(d.target.url, status)
	}
	return err
}

// resumeStatus queues the result that an earlier leader has stored, but not delivered.
func (f *follower) resumeStatus(g *api.GitStack) {
	if g.Last != nil && g.Last.Unreported != "" && g.Last.Given == g.Given {
		f.statuses.add(g.URL, resultStatus(f.Control, &g.GitSpec, g.Last))
	}
}

// retryStatuses sends the queued statuses if their backoff has passed. No deployment may be running.
func (f *follower) retryStatuses(ctx context.Context, g *api.GitStack) {
	queue, now := &f.statuses, f.Control.Now()
	if len(queue.unsent) == 0 || now.Before(queue.retryAt) {
		return
	}
	queue.pause = min(max(2*queue.pause, f.Every), maxStatusPause)
	queue.retryAt = now.Add(queue.pause)
	f.sendQueued(ctx, g)
}

// sendQueued sends the queued statuses, the newest first. A status that the server rejects must not block the others, and
// all share one timeout, so that a silent server does not delay the next deployment for long.
func (f *follower) sendQueued(ctx context.Context, g *api.GitStack) {
	to, err := statusTargetOf(f.Control, g)
	if err != nil {
		return // The poll reports this error.
	}
	sending, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for _, status := range slices.Backward(slices.Clone(f.statuses.unsent)) {
		var err error
		// After a change of the repository, the token belongs to another server.
		if status.url == to.url {
			err = f.sendStatus(sending, to, status.Status)
		}
		f.storeUnreported(ctx, status.Commit, err)
		if err == nil {
			f.statuses.remove(status.Commit)
		}
	}
}

// storeUnreported records whether the git server has accepted the result of a commit, if that is still the last commit.
func (f *follower) storeUnreported(ctx context.Context, commit string, failure error) {
	problem := ""
	if failure != nil {
		problem = failure.Error()
	}
	f.change(ctx, func(g *api.GitStack) bool {
		if g.Last == nil || g.Last.Commit != commit || g.Last.Unreported == "" || g.Last.Unreported == problem {
			return false
		}
		g.Last = api.Clone(g.Last)
		g.Last.Unreported = problem
		return true
	})
}

// closeStatuses makes a last attempt to end all pending statuses, if the stack no longer deploys from git. g is the stack
// as the follower last saw it, and inherited is the last deployment of an earlier leader, or nil.
func (f *follower) closeStatuses(ctx context.Context, g *api.GitStack, inherited *api.GitDeployment) {
	if !f.isUnfollowed() {
		return
	}
	if f.last == nil && isPending(inherited) {
		f.statuses.add(g.URL, canceledStatus(&g.GitSpec, inherited.Commit, whyUnfollowed))
	}
	if len(f.statuses.unsent) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	f.sendQueued(ctx, g)
}

// isPending reports whether a deployment has left its commit with the status "pending".
func isPending(d *api.GitDeployment) bool {
	return d != nil && d.State == api.GitDeploying && !d.Rebuild
}

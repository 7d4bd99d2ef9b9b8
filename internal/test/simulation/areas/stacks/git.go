package stacks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	repository = "team/repo"
	branch     = "main"
	// tokenSecret is the secret with the credentials for the repository.
	tokenSecret = "git_token"
	gitToken    = "simulated-token"
)

// commit is a commit that the branch has pointed to.
type commit struct {
	hash string
	file file
}

func (a *area) gitActions() []play.Action {
	ifCommitted := func(draw func(*play.Draft) story.Args) func(*play.Draft) (story.Args, bool) {
		return func(d *play.Draft) (story.Args, bool) {
			if len(a.drafts[gitStack]) == 0 {
				return nil, false
			}
			return draw(d), true
		}
	}
	withWebhook := func(d *play.Draft, args story.Args) story.Args { return withIf(args, d.Chance(0.75), "webhook", true) }
	return []play.Action{
		{Name: "git-commit", Weight: 12, Do: a.commit, Draw: ifCommitted(func(d *play.Draft) story.Args {
			return withWebhook(d, a.drawFile(d, gitStack).args())
		})},
		{Name: "git-force-push", Weight: 2, Do: a.forcePush, Draw: ifCommitted(func(d *play.Draft) story.Args {
			return withWebhook(d, story.NewArgs("back", 1+d.IntN(2)))
		})},
		{Name: "git-follow", Weight: 2, Do: a.follow, Draw: ifCommitted(a.drawFollowFlags)},
		{Name: "git-unfollow", Weight: 1, Do: a.unfollow, Draw: ifCommitted(func(*play.Draft) story.Args { return nil })},
		{Name: "git-down", Weight: 1, Do: a.takeGitDown, Draw: ifCommitted(func(d *play.Draft) story.Args {
			return story.NewArgs("for", d.Between(time.Second, 15*time.Second))
		})},
	}
}

// server returns the git server, and starts it on its first use.
func (a *area) server() *outside.Git {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.git == nil {
		var err error
		a.git, err = outside.NewGit(outside.IP + ":3000")
		world.Must(err)
	}
	return a.git
}

func (a *area) commit(r *play.Run, args story.Args) {
	f := fileOf(args)
	a.moveBranch(r, args, commit{hash: a.server().Commit(repository, branch, a.render(r, f, gitStack)), file: f})
}

func (a *area) forcePush(r *play.Run, args story.Args) {
	if commits := a.allCommits(); len(commits) > args.Int("back") {
		earlier := commits[len(commits)-1-args.Int("back")]
		a.server().ForcePush(repository, branch, earlier.hash)
		a.moveBranch(r, args, earlier)
	}
}

// moveBranch records the new head of the branch, and calls the webhook if the step asks for that.
func (a *area) moveBranch(r *play.Run, args story.Args, head commit) {
	r.Tracef("the branch is at commit %s", api.ShortCommit(head.hash))
	a.endOperation(a.beginOperation(gitStack, operation{}))
	a.mu.Lock()
	a.commits = append(a.commits, head)
	a.mu.Unlock()
	if args.Bool("webhook") {
		a.callWebhook(r, story.NewArgs("stack", gitStack))
	}
}

func (a *area) allCommits() []commit {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.commits)
}

// head returns the commit that the branch points to.
func (a *area) head() (commit, bool) {
	commits := a.allCommits()
	if len(commits) == 0 {
		return commit{}, false
	}
	return commits[len(commits)-1], true
}

func (a *area) drawFollowFlags(d *play.Draft) story.Args {
	args := withIf(nil, d.Chance(0.6), "prune", true)
	args = withIf(args, d.Chance(0.3), "token", true)
	return withIf(args, d.Chance(0.1), "detach", true)
}

// follow makes the cluster deploy the stack from the repository.
func (a *area) follow(r *play.Run, args story.Args) {
	head, ok := a.head()
	if !ok {
		return
	}
	command := []string{"stack", "deploy", "--git", a.server().URL(repository), "--ref", branch, "--timeout", convergeTimeout, gitStack}
	if args.Bool("token") {
		r.Manager().Run(world.Command{Args: []string{"secret", "create", tokenSecret, "-"}, Stdin: gitToken}) // It may exist already.
		command = append(command, "--yes", "--git-secret", tokenSecret, "--git-status-url", "http://"+a.server().Host()+"/api/v1")
	}
	for _, flag := range []string{"prune", "detach"} {
		if args.Bool(flag) {
			command = append(command, "--"+flag)
		}
	}
	op := a.beginOperation(gitStack, operation{retries: true})
	worked := a.works(head.file)
	outcome := r.Shoal(command...)
	a.endOperation(op)
	claim := fmt.Sprintf("the deployment of commit %s (%s) has exited with %d", api.ShortCommit(head.hash), head.file.version, outcome.Code)
	switch {
	case outcome.Interrupted || args.Bool("detach"):
	case outcome.OK():
		a.checkDeployed(r, claim, op, head.file)
	case worked && a.commitMustWork(r) && !a.isExcused(r, op):
		r.Violationf(deploymentChecker, "%s, although the commit is good and nothing has interfered: %s", claim, outcome)
	}
}

// commitMustWork reports whether the failure of a good commit can have no other reason than a bug. A commit that repeats
// an update that was rolled back is refused on purpose.
func (a *area) commitMustWork(r *play.Run) bool {
	return a.isCalm(r, gitStack) && a.known(gitStack).rolledBackAt.IsZero() && !hasRolledBackImages(r.State(), gitStack)
}

func (a *area) unfollow(r *play.Run, _ story.Args) {
	op := a.beginOperation(gitStack, operation{})
	r.Shoal("stack", "unfollow", gitStack)
	a.endOperation(op)
}

// takeGitDown makes the git server fail for a while. That concerns only the git stack, so it is no play.Fault.
func (a *area) takeGitDown(_ *play.Run, args story.Args) {
	op := a.beginOperation(gitStack, operation{})
	a.server().SetDown(true)
	time.Sleep(args.Duration("for"))
	a.server().SetDown(false)
	a.endOperation(op)
}

// gitSettled returns an error until the leader has finished deploying the newest commit, successfully or not.
func (a *area) gitSettled(r *play.Run) error {
	g, isFollowed := r.State().GitStacks.One(store.ByName, gitStack)
	head, _ := a.head()
	if isFollowed && (g.Last == nil || g.Last.Commit != head.hash || g.Last.State == api.GitDeploying) {
		return fmt.Errorf("stack %s has not finished deploying the newest commit %s: last: %v; problem: %q", gitStack, api.ShortCommit(head.hash), g.Last, g.Problem)
	}
	return nil
}

// checkNewestCommit requires that the git stack serves its newest commit at the end of a story, if that commit is good.
func (a *area) checkNewestCommit(r *play.Run) {
	v := r.State()
	g, isFollowed := v.GitStacks.One(store.ByName, gitStack)
	head, _ := a.head()
	if !isFollowed || g.Last == nil || g.Last.Commit != head.hash {
		return
	}
	s, f := a.known(gitStack), head.file
	claim := fmt.Sprintf("the newest commit %s (%s) is %s", api.ShortCommit(head.hash), f.version, g.Last.State)
	if g.Last.State != api.GitDeployed {
		// An image that is pushed later is only deployed by a webhook.
		if a.works(f) && a.commitMustWork(r) && s.pushedAt.Before(g.Last.StartedAt) && s.undoingCommit != head.hash {
			r.Violationf(deploymentChecker, "%s, although it is good and nothing has interfered: %s", claim, g.Last.Reason)
		}
		return
	}
	// Drift stays until the next commit. After a change of a node, there may be no room for the tasks.
	a.mu.Lock()
	hasRoom := a.disturbedAt.IsZero()
	a.mu.Unlock()
	since := g.Last.StartedAt.Add(-faultsLastFor)
	if s.changedAt.After(since) || s.rolledBackAt.After(since) || s.pushedAt.After(since) || r.Facts.HeldSince(since, play.Fact{Kind: play.StateReplaced}) {
		return
	}
	wants := a.wantsOfFile(v, f, gitStack)
	for i := range wants {
		if !hasRoom || !a.isCalm(r, gitStack) && f.has(withDB) { // A fault may have destroyed the volume of the database.
			wants[i].replicas = 0
		}
	}
	a.checkServing(r, claim, wants, false)
}

func (a *area) stackNames() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(maps.Keys(a.stacks))
}

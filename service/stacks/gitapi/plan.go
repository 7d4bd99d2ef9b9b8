package gitapi

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// planTimeout limits the download and the dry run of a commit together, because a client waits for them.
const planTimeout = 2 * time.Minute

// Plan returns the variables of a repository's current commit, and what deploying it would do. It changes nothing.
func Plan(ctx context.Context, c *control.Control, stack string, change api.GitChange) (api.GitPlan, error) {
	spec, err := changedSpec(c, stack, change)
	if err != nil {
		return api.GitPlan{}, err
	}
	if err := cmp.Or(validate(&spec), mayFollow(c.View(), &spec), checkWorkflow(c, &spec)); err != nil {
		return api.GitPlan{}, err
	}
	plan := c.GitPlanner.Load()
	if plan == nil {
		return api.GitPlan{}, errdefs.ErrFailedPrecondition.WithMessage("the leader is not ready to read git repositories: try again")
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	end, err := c.BeginLookup(ctx)
	if err != nil {
		return api.GitPlan{}, err
	}
	defer end()
	return (*plan)(ctx, c, spec)
}

// plan downloads a commit, and runs its deployment as a dry run: in the same sandbox, and with the caller's rights.
func (l Leader) plan(ctx context.Context, c *control.Control, spec api.GitSpec) (api.GitPlan, error) {
	given, err := secretsOf(c, &spec)
	if err != nil {
		return api.GitPlan{}, err
	}
	var live *api.GitDeployment
	if old, ok := c.View().GitStacks.One(store.ByName, spec.Stack); ok && old.URL == spec.URL {
		spec.HostKey, live = cmp.Or(spec.HostKey, old.HostKey), old.Live
	}
	d := &deployment{follower: &follower{Leader: l, log: c.Log}, dir: filepath.Join(l.Dir, api.NewID())}
	defer d.discard()
	found, err := c.Repositories.Fetch(ctx, api.GitFetch{
		URL: spec.URL, Ref: spec.Ref, HostKey: spec.HostKey, Credentials: secret.NewBytes(given.credentials),
		Guarded: c.IsGuarded(spec.Stack), Dir: filepath.Join(d.dir, Files),
	})
	if err != nil {
		return api.GitPlan{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("repository %s: %v", spec.URL, err))
	}
	if found.Refused != "" {
		return api.GitPlan{Commit: found.Hash, Subject: found.Subject, Problem: found.Refused}, nil
	}
	by, err := c.For(c.Requester())
	if err != nil {
		return api.GitPlan{}, err
	}
	d.job = api.GitJob{GitSpec: spec, Commit: found.Hash, Keys: secret.New(string(given.ageKeys)), RetryImages: true, DryRun: true}
	d.setUnfetched(found.Unfetched, live)
	d.job.IgnoredVariables = variableapi.ReplacedByGitFlags(c.View(), &spec)
	d.warnOfUnfetched()
	result := l.Deploy(ctx, d.dir, d.job, by.Caller(), &d.out)
	plan := cmp.Or(result.Plan, &api.GitPlan{})
	plan.Commit, plan.Subject, plan.Problem = found.Hash, found.Subject, result.Error
	plan.Warnings, _ = d.out.read()
	return *plan, nil
}

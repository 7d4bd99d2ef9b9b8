package gitapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git"
)

const (
	// During the first eagerTime of a wait, the checks are read eagerPolls times in each interval of the polling.
	eagerTime  = 30 * time.Minute
	eagerPolls = 4
	// maxOtherChecks and maxCheckName limit what is stored about the checks that are not required.
	maxOtherChecks = 10
	maxCheckName   = 255
)

// awaitedChecks returns what a commit waits for, or nil if all required checks have succeeded.
func (f *follower) awaitedChecks(ctx context.Context, g *api.GitStack, from source, commit string) *api.GitWait {
	if len(g.WaitForChecks) == 0 || commit == g.Passed {
		return nil
	}
	now := f.Control.Now()
	wait := &api.GitWait{Commit: commit, Since: now.UTC()}
	if g.Waiting != nil && g.Waiting.Commit == commit {
		wait.Since = g.Waiting.Since
	}
	f.hasToken = from.statusToken != ""
	limit := &git.RateLimitError{}
	if now.Before(f.limitedUntil) && f.limitedGiven == g.Given {
		wait.Problem = limit.Error()
		return wait
	}
	states, err := f.ReadChecks(ctx, git.CheckQuery{
		URL: g.URL, API: g.StatusURL, Guarded: from.request.Guarded, Token: secret.New(from.statusToken), Commit: commit, Names: g.WaitForChecks,
	})
	if errors.As(err, &limit) {
		f.limitedUntil, f.limitedGiven = now.Add(limit.Wait), g.Given
	}
	if err != nil {
		wait.Problem = err.Error()
		return wait
	}
	if wait.Checks, wait.Others = unmetChecks(g.WaitForChecks, states); len(wait.Checks) == 0 {
		return nil
	}
	return wait
}

// unmetChecks returns the values for the fields of api.GitWait.
func unmetChecks(required []string, states map[string]api.GitCheckState) (unmet []api.GitCheck, others []string) {
	for _, name := range required {
		if state := cmp.Or(states[name], api.GitCheckMissing); state != api.GitCheckSucceeded {
			unmet = append(unmet, api.GitCheck{Name: name, State: state})
		}
	}
	if !slices.ContainsFunc(unmet, func(c api.GitCheck) bool { return c.State == api.GitCheckMissing }) {
		return unmet, nil
	}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		if !slices.Contains(required, name) && len(name) <= maxCheckName && len(others) < maxOtherChecks {
			others = append(others, name)
		}
	}
	return unmet, others
}

// expectsChecksSoon reports whether the tests of a commit are probably running.
func expectsChecksSoon(w *api.GitWait, now time.Time) bool {
	return w != nil && w.Problem == "" && !w.HasFailed() && now.Sub(w.Since) < eagerTime
}

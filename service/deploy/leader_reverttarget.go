package deploy

import (
	"cmp"
	"context"
	"slices"

	"shoal/cluster/api"
)

// revertTarget says what the revert of a failed deployment does. Release is 0 if there is no revert.
type revertTarget struct {
	Release uint64 `json:",omitempty"`
	// IsWholeStack is set if the deployment has superseded an unfinished one, whose changes must be reverted, too.
	IsWholeStack bool     `json:",omitempty"`
	Keep         []string `json:",omitempty"`
	Next         string   `json:",omitempty"`
}

// findRevertTarget returns the release that a failed deployment returns to.
func (d *execution) findRevertTarget(ctx context.Context) (revertTarget, error) {
	history, err := d.cluster.Releases(ctx, d.stack.Name)
	if err != nil {
		return revertTarget{}, err
	}
	deployments, err := d.cluster.Deployments(ctx, d.stack.Name)
	if err != nil {
		return revertTarget{}, err
	}
	target := previousRelease(history, deployments, cmp.Or(d.confirmedRelease, d.id))
	target.IsWholeStack = target.IsWholeStack || d.confirmedRelease != ""
	return target, nil
}

// previousRelease returns the target for reverting the release with an ID, given the history with the newest release
// first. The target is the last release that is not half done. A stack that has never worked has none.
func previousRelease(history []api.Release, deployments []api.DeploymentStatus, id string) (target revertTarget) {
	earlier := history[slices.IndexFunc(history, func(r api.Release) bool { return r.ID == id })+1:]
	if !slices.ContainsFunc(earlier, func(r api.Release) bool { return r.Worked() }) {
		return target
	}
	for i, r := range earlier {
		if !isHalfDone(r, deployments) {
			return revertTarget{Release: r.Number, IsWholeStack: i > 0}
		}
		// The releases between a rollback and its target were already given up.
		if slices.ContainsFunc(earlier, func(to api.Release) bool { return to.Number == r.RollbackTo }) {
			return revertTarget{Release: r.RollbackTo, IsWholeStack: true}
		}
	}
	return target
}

// isHalfDone reports whether a release has never worked, and its deployment has neither completed nor reverted it.
func isHalfDone(r api.Release, deployments []api.DeploymentStatus) bool {
	if r.Worked() {
		return false
	}
	wasCutShort := func(d api.DeploymentStatus) bool {
		if d.Result == api.ReleaseRollbackFailed {
			return r.ID == d.ID || r.ID == d.ID+api.RevertSuffix
		}
		return d.Result == api.ReleaseSuperseded && r.ID == d.ID
	}
	return r.Result == api.ReleaseUnfinished || r.Result == api.ReleaseDeploying || slices.ContainsFunc(deployments, wasCutShort)
}

package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// IsRevert reports whether a release is the automatic rollback of a failed deployment.
func IsRevert(r api.Release) bool { return strings.HasSuffix(r.ID, api.RevertSuffix) }

// Original returns the release whose services a stack ran with a given release. That is an earlier release if the given
// one only records a failed deployment, or its rollback. history has the newest release first.
func Original(history []api.Release, number uint64) api.Release {
	for i, r := range history {
		switch {
		case r.Number != number:
		case IsRevert(r) && r.Result == api.ReleaseRolledBack:
			number = r.RollbackTo
		case HasFailed(r) && leftNoChange(r) && i+1 < len(history):
			number = history[i+1].Number
		default:
			return r
		}
	}
	return api.Release{Number: number} // The history no longer has the release.
}

// HasFailed reports whether the deployment of a release has ended without success.
func HasFailed(r api.Release) bool {
	switch r.Result {
	case "", api.ReleaseSucceeded, api.ReleaseDeploying, api.ReleaseConverging:
		return false
	}
	return true
}

// leftNoChange reports whether the cluster has rolled back each service that a release has changed. Variables have an effect
// only through services. Stored releases have this information only in their descriptions.
func leftNoChange(r api.Release) bool {
	return !slices.ContainsFunc(r.Changes, func(change string) bool {
		subject, _, _ := strings.Cut(change, ": ")
		return !strings.HasSuffix(subject, " (rolled back)") && subject != "variables"
	})
}

// DescribeState names what a stack runs with a release, as in "release 3". It never presents a failed release as a good one.
func DescribeState(history []api.Release, number uint64) string {
	r := Original(history, number)
	if HasFailed(r) && !r.Confirmed {
		return fmt.Sprintf("the state after the failed release %d", r.Number)
	}
	return fmt.Sprintf("release %d", r.Number)
}

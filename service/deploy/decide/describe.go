package decide

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Original returns the release whose services a stack ran with a given release; see api.Release.SameAs.
func Original(history []api.Release, number uint64) api.Release {
	find := func(number uint64) api.Release {
		if i := slices.IndexFunc(history, func(r api.Release) bool { return r.Number == number }); i >= 0 {
			return history[i]
		}
		return api.Release{Number: number} // The history no longer has the release.
	}
	r := find(number)
	return find(r.Running())
}

// DescribeState names what a stack runs with a release, as in "release 3". It never presents a failed release as a good one.
func DescribeState(history []api.Release, number uint64) string {
	r := Original(history, number)
	if r.HasFailed() && !r.Confirmed {
		return fmt.Sprintf("the state after the failed release %d", r.Number)
	}
	return fmt.Sprintf("release %d", r.Number)
}

// ReleaseAfter returns the deployment that the restore point of a release precedes. history has the newest release first.
func ReleaseAfter(history []api.Release, number uint64) (_ api.Release, exists bool) {
	for _, r := range slices.Backward(history) {
		if r.Number > number && r.Type != api.ReleaseOfOneOff {
			return r, true
		}
	}
	return api.Release{}, false
}

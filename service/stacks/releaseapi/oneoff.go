package releaseapi

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// A one-off command makes a release if it changes a dependency. Such a release is neither the deployment that a rollback
// undoes, nor a default target.

// withoutServicesForRun returns a state without the services that exist only for one-off commands.
func withoutServicesForRun(state *releases.State) *releases.State {
	state = api.Clone(state)
	state.Services = slices.DeleteFunc(slices.Clone(state.Services), func(s releases.Service) bool { return api.IsOnlyForRun(s.Spec.Labels) })
	return state
}

// changesOfOneOffs returns what one-off commands have changed in the deployed services since the last other release. A
// deployment that finds these changes in place makes them its own, so that a rollback undoes that deployment.
func (h history) changesOfOneOffs(is *releases.State, deployed map[string][]api.Dependency) []change {
	last := releases.LastDeployed(h.ended)
	if last == nil || h.last().Type != api.ReleaseOfOneOff {
		return nil
	}
	was, err := releases.StateOf(h.view, last)
	if err != nil || last.Type == api.ReleaseOfOneOff {
		was = &releases.State{}
	}
	return slices.DeleteFunc(compare(h.stack, was, is), func(c change) bool {
		_, isDeployed := deployed[c.service]
		return !isDeployed
	})
}

// stateToUndo returns the state that a default target must differ from: the current state, without the changes of one-off
// commands since the last release of another type. last is the last release of untilNow.
func (h history) stateToUndo(last *api.StoredRelease) (*releases.State, error) {
	is := stateOf(h.view, h.stack, &releases.State{})
	if last.Type != api.ReleaseOfOneOff {
		return is, nil
	}
	if last == h.last() {
		if was, err := releases.StateOf(h.view, last); err != nil || kindsOf(compare(h.stack, was, is))&(followed|changed) != 0 {
			return is, err
		}
	}
	return releases.StateOf(h.view, releases.LastDeployed(h.ended))
}

package releaseapi

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// ManualChanges returns the fields of a stack's services whose last change was not made by a deployment, by service.
// A deployment may leave such a change alone, so the search goes back to the oldest release that was made by hand.
func ManualChanges(c *control.Control, stack string) (map[string]map[string]bool, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return nil, err
	}
	h, manual := historyOf(c.View(), stack), manualFields{}
	if len(h.ended) == 0 {
		return nil, nil
	}
	first := slices.IndexFunc(h.ended[1:], func(r *api.StoredRelease) bool { return r.Outside })
	if first < 0 {
		first = len(h.ended) - 1
	}
	var was *releases.State
	for _, r := range h.ended[first:] {
		is, err := releases.StateOf(h.view, r)
		if err != nil {
			return nil, err
		}
		if was != nil {
			manual.note(was, is, r.Outside)
		}
		was = is
	}
	// The steps of an open deployment, and an automatic rollback that no release has yet, are not manual changes.
	isByHand := h.open == nil && len(rolledBackChanges(h.view, stack, h.last().Release, was)) == 0
	manual.note(was, stateOf(h.view, stack, was), isByHand)
	return manual, nil
}

// manualFields holds the fields that were last changed by hand, by service.
type manualFields map[string]map[string]bool

// note records who has made the changes between two states.
func (m manualFields) note(was, is *releases.State, isByHand bool) {
	maps.DeleteFunc(m, func(name string, _ map[string]bool) bool { return is.Service(name) == nil })
	for _, s := range is.Services {
		old := was.Service(s.Name)
		if old == nil || !isByHand && m[s.Name] == nil || specs.Same(old.Spec, s.Spec) {
			continue
		}
		if m[s.Name] == nil {
			m[s.Name] = map[string]bool{}
		}
		for _, field := range compose.ChangedFields(comparableSpec(old.Spec), comparableSpec(s.Spec), nil) {
			if isByHand && (field != "image" || !s.Followed) {
				m[s.Name][field] = true
			} else {
				delete(m[s.Name], field)
			}
		}
	}
}

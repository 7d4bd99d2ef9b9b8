package collect

import (
	"cmp"
	"slices"

	"shoal/cluster/store"
	"shoal/internal/control"
	"shoal/internal/doctor"
)

// jobLeftovers returns the git stacks and webhooks that CI jobs have set up. A stack that is pinned to a commit gets no
// other, so it does not count.
func jobLeftovers(v *store.View) (all []doctor.JobLeftover) {
	for g := range v.GitStacks.All() {
		if control.IsJobLogin(g.Requester) && !g.Pinned() {
			all = append(all, doctor.JobLeftover{Stack: g.Stack, Login: g.Requester.Name})
		}
	}
	for h := range v.Hooks.All() {
		if control.IsJobLogin(h.Requester) {
			all = append(all, doctor.JobLeftover{Hook: h.Name, Login: h.Requester.Name})
		}
	}
	slices.SortFunc(all, func(a, b doctor.JobLeftover) int {
		return cmp.Or(cmp.Compare(a.Hook, b.Hook), cmp.Compare(a.Stack, b.Stack))
	})
	return all
}

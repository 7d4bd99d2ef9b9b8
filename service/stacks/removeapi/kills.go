package removeapi

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// adviceOnKills says what would help the stack's services whose tasks were killed between two states. The task of a
// removed service is deleted as soon as it has exited, so only the changes may still have its last status.
func adviceOnKills(before, after *store.View, changes []store.Dirty, stack string) (advice []string) {
	for _, change := range changes {
		t, ok := after.Tasks.Get(change.ID)
		if !ok {
			t, ok = change.Last.(*api.Task)
		}
		if old, wasStored := change.Old.(*api.Task); !ok || !wasStored || api.Terminal(old.Status.State) {
			continue
		}
		revision, ok := before.Revisions.Get(t.Revision)
		if !ok || revision.Spec.Labels[api.StackLabel] != stack {
			continue
		}
		for _, note := range api.NotesWith(t.Warnings(), api.ReasonStopTimeout) {
			advice = append(advice, observe.SlowStopAdvice(&revision.Spec, note.Text))
		}
	}
	slices.Sort(advice)
	return slices.Compact(advice)
}

// Package releases reads and writes the records of stacks, and their releases.
package releases

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Of returns the releases of a stack, the oldest first.
func Of(v *store.View, stack string) []*api.StoredRelease {
	all := slices.Collect(v.Releases.By(store.ByStack, stack))
	slices.SortFunc(all, func(a, b *api.StoredRelease) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// Ended returns the releases of a stack that have a state, the oldest first.
func Ended(v *store.View, stack string) []*api.StoredRelease {
	return slices.DeleteFunc(Of(v, stack), func(r *api.StoredRelease) bool { return r.Result == api.ReleaseDeploying })
}

// Open returns the release that a deployment of the stack is making, or nil.
func Open(v *store.View, stack string) *api.StoredRelease {
	all := Of(v, stack)
	if n := len(all); n > 0 && all[n-1].Result == api.ReleaseDeploying {
		return all[n-1]
	}
	return nil
}

// Stacks returns the sorted names of the stacks that have a release or a record.
func Stacks(v *store.View) []string {
	stacks := slices.AppendSeq(slices.Collect(v.Releases.Keys(store.ByStack)), v.StoredStacks.Keys(store.ByName))
	slices.Sort(stacks)
	return slices.Compact(stacks)
}

// Delete removes a release with its state.
func Delete(tx *store.Tx, r *api.StoredRelease) (err error) {
	for _, id := range r.StateChunks {
		err = errors.Join(err, tx.Delete(api.KindChunk, id))
	}
	return errors.Join(err, tx.Delete(api.KindRelease, r.Meta.ID))
}

// FileIDs iterates over the IDs of the secrets and configs that releases refer to.
func FileIDs(v *store.View) iter.Seq[string] {
	return func(yield func(string) bool) {
		for r := range v.Releases.All() {
			for _, id := range r.FileIDs {
				if !yield(id) {
					return
				}
			}
		}
	}
}

// AddImages adds the images of all releases to the set of images that nodes must keep.
func AddImages(v *store.View, needs *api.ImageNeeds) {
	for r := range v.Releases.All() {
		state, err := StateOf(v, r)
		if err != nil {
			continue // A release without a readable state cannot be used for a rollback, so its images are not needed.
		}
		for _, s := range state.Services {
			needs.Add(&api.Revision{Spec: s.Spec, Images: s.Images})
		}
	}
}

// New returns a release and the data chunks that hold its state. The chunks may be written in earlier transactions,
// and have no effect until the release is stored.
func New(stack string, summary api.Release, state *State) (*api.StoredRelease, []*api.Chunk, error) {
	r := &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: stack, Release: summary}
	data, err := state.encode()
	if err != nil {
		return nil, nil, err
	}
	for _, file := range slices.Concat(state.Files, state.Older) {
		r.FileIDs = append(r.FileIDs, file.ID)
	}
	var chunks []*api.Chunk
	chunks, r.StateChunks = api.SplitChunks(r.Meta.ID, data)
	r.StateSize = len(data)
	return r, chunks, nil
}

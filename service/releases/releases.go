// Package releases stores the releases of stacks. Each release is stored as a config object that is hidden
// from clients, because managers of all shoal versions can read configs. See service/releaseapi/DESIGN.md.
package releases

import (
	"cmp"
	"encoding/json"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// These are the labels of the config object that stores a release. The data of the config is the release's State.
const (
	releaseLabel = "release" // the api.Release, as JSON
	filesLabel   = "files"   // the IDs of the release's secrets and configs, separated by spaces
	// This label records that the last deployment came after this release and failed without changing
	// anything. See Stored.RefusedSince.
	refusedLabel = "refused"
)

// Stored is a release in the store.
type Stored struct {
	api.Release
	File *api.File
	// RefusedSince is set if the last deployment came after this release, and failed without changing anything.
	RefusedSince bool
}

// HasState reports whether the release has a saved State. A release that is still being deployed has no State yet.
func (s Stored) HasState() bool { return s.Result != api.ReleaseDeploying }

func folder(stack string) string { return api.ReleasePrefix + url.PathEscape(stack) + "/" }

// configsWithPrefix iterates over the configs whose names start with prefix.
func configsWithPrefix(v *store.View, prefix string) iter.Seq[*api.File] {
	return func(yield func(*api.File) bool) {
		for name, id := range v.Configs.KeysFrom(store.ByName, prefix) {
			if !strings.HasPrefix(name, prefix) {
				return
			}
			if f, ok := v.Configs.Get(id); ok && !yield(f) {
				return
			}
		}
	}
}

// Of returns the releases of a stack, the oldest first.
func Of(v *store.View, stack string) (out []Stored) {
	for f := range configsWithPrefix(v, folder(stack)) {
		s := Stored{File: f, RefusedSince: f.Spec.Labels[refusedLabel] != ""}
		if json.Unmarshal([]byte(f.Spec.Labels[releaseLabel]), &s.Release) == nil {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b Stored) int { return cmp.Compare(a.Number, b.Number) })
	return out
}

// Stacks returns the names of the stacks that have releases.
func Stacks(v *store.View) (out []string) {
	for f := range configsWithPrefix(v, api.ReleasePrefix) {
		out = append(out, StackOf(f))
	}
	return slices.Compact(out)
}

// StackOf returns the name of the stack whose release is stored in the config f.
func StackOf(f *api.File) string {
	escaped, _, _ := strings.Cut(strings.TrimPrefix(f.Spec.Name, api.ReleasePrefix), "/")
	stack, _ := url.PathUnescape(escaped) // cannot fail, because the function folder escaped the name
	return stack
}

// FileIDs iterates over the IDs of the secrets and configs that releases refer to.
func FileIDs(v *store.View) iter.Seq[string] {
	return func(yield func(string) bool) {
		for f := range configsWithPrefix(v, api.ReleasePrefix) {
			for id := range strings.FieldsSeq(f.Spec.Labels[filesLabel]) {
				if !yield(id) {
					return
				}
			}
		}
	}
}

// AddImages adds the images of all releases to the set of images that nodes must keep.
func AddImages(v *store.View, needs *api.ImageNeeds) {
	for f := range configsWithPrefix(v, api.ReleasePrefix) {
		state, err := Stored{File: f}.State(v)
		if err != nil {
			continue // an unreadable release cannot be used for a rollback, so its images are not needed
		}
		for _, s := range state.Services {
			needs.Add(&api.Revision{Spec: s.Spec, Images: s.Images})
		}
	}
}

// New returns a release and the data chunks that hold its state. state is nil while the release is being
// deployed. Each chunk must be written in a separate transaction, and the chunks have no effect until the
// release is stored with Put.
func New(stack string, r api.Release, state *State) (Stored, []*api.Chunk, error) {
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindConfig, Number: 1}
	f.Spec.Name = folder(stack) + strconv.FormatUint(r.Number, 10)
	if state == nil {
		return Stored{Release: r, File: f}, nil, nil
	}
	data, err := state.encode()
	if err != nil {
		return Stored{}, nil, err
	}
	var ids []string
	for _, file := range slices.Concat(state.Files, state.Older) {
		ids = append(ids, file.ID)
	}
	f.Spec.Labels = map[string]string{filesLabel: strings.Join(ids, " ")}
	return Stored{Release: r, File: f}, f.Split(data), nil
}

// Put stores a new release, or updates the fields of an existing release.
func (s Stored) Put(tx *store.Tx) error {
	text, err := json.Marshal(s.Release)
	if err != nil {
		return err
	}
	f := api.Clone(s.File)
	f.Spec.Labels = map[string]string{releaseLabel: string(text), filesLabel: s.File.Spec.Labels[filesLabel]}
	if s.RefusedSince {
		f.Spec.Labels[refusedLabel] = "true"
	}
	return tx.Put(f)
}

// Delete removes a release with its state.
func (s Stored) Delete(tx *store.Tx) error {
	for _, id := range s.File.Pieces {
		if err := tx.Delete(api.KindChunk, id); err != nil {
			return err
		}
	}
	return tx.Delete(api.KindConfig, s.File.ID)
}

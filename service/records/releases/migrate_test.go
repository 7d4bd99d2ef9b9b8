package releases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// recorded returns a store with the objects that an earlier release of shoal has written.
func recorded(t *testing.T, commit string) *store.Store {
	t.Helper()
	text, err := os.ReadFile("../../../internal/membership/testdata/releases/" + commit + "/objects")
	must(t, err)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	snapshot := fmt.Sprintf("{\"Format\":1,\"Index\":1000}\n%s\n{\"End\":true,\"Count\":%d}\n", strings.Join(lines, "\n"), len(lines))
	s := store.New()
	must(t, s.Restore(strings.NewReader(snapshot)))
	return s
}

// content returns all that readers can learn about the stacks, except for the versions and times of the objects.
func content(t *testing.T, v *store.View) string {
	t.Helper()
	all := []any{slices.Sorted(FileIDs(v))}
	for _, stack := range Stacks(v) {
		order, _ := OrderOf(v, stack)
		all = append(all, stack, Origin(v, stack), order.Last, order.Winner)
		for _, r := range Of(v, stack) {
			state, err := StateOf(v, r)
			must(t, err)
			all = append(all, r.Release, r.RefusedSince, r.SavedAt(), state, state.Services)
		}
	}
	text, err := json.Marshal(all)
	must(t, err)
	return string(text)
}

func configsLeft(s *store.Store) []*api.File {
	return slices.Collect(legacyConfigs(s.View(), legacyPrefix))
}

// putLegacy stores a release or an origin as release 0.4.0 does.
func putLegacy(tx *store.Tx, o api.Object) (err error) {
	f := &api.File{Meta: *o.GetMeta(), Of: legacyKind, Number: 1}
	var text []byte
	switch o := o.(type) {
	case *api.StoredRelease:
		text, err = json.Marshal(o.Release)
		f.Spec.Name = fmt.Sprint(folder(o.Stack), o.Number)
		f.Spec.Labels = map[string]string{"release": string(text), "files": strings.Join(o.FileIDs, " ")}
	case *api.StackOrigin:
		text, err = json.Marshal(o.Origin)
		f.Spec.Name = folder(o.Stack) + "origin"
		f.Spec.Labels = map[string]string{"origin": string(text)}
	}
	return errors.Join(err, tx.Put(f))
}

// The recorded nodes still have their old releases, which must not hold the migration back.
func TestMigrationKeepsEverythingAtEachStep(t *testing.T) {
	for _, commit := range []string{"fffd74c", "1ebd528"} {
		s := recorded(t, commit)
		origin := &api.StackOrigin{Meta: api.Meta{ID: "o"}, Stack: "a/b", Origin: api.Origin{Host: "laptop", Dir: "/shop"}}
		must(t, s.Update(t.Context(), func(tx *store.Tx) error { return putLegacy(tx, origin) }))
		want, old := content(t, s.View()), configsLeft(s)
		// A leader converts some of the objects, and crashes. The next leader converts the others.
		for _, f := range old[:len(old)/2] {
			must(t, s.Update(t.Context(), func(tx *store.Tx) error { return convert(tx, f.ID) }))
			if got := content(t, s.View()); got != want {
				t.Fatalf("%s: after %s:\n%s\nwant\n%s", commit, f.Spec.Name, got, want)
			}
		}
		must(t, Migrate(t.Context(), s))
		if got := content(t, s.View()); got != want || len(configsLeft(s)) > 0 || s.View().Releases.Len() < 2 {
			t.Errorf("%s: %d configs are left, and the stacks have\n%s\nwant\n%s", commit, len(configsLeft(s)), got, want)
		}
		if got := s.View().DataVersion(); got != api.Version05 {
			t.Errorf("%s: the converted data has version %s", commit, got)
		}
	}
}

func TestObjectInBothFormsCountsOnce(t *testing.T) {
	s := store.New()
	create := func(put func(*store.Tx, api.Object) error, id string) {
		r, _, err := New("shop", api.Release{ID: id, Number: 1}, nil)
		must(t, err)
		must(t, s.Update(t.Context(), func(tx *store.Tx) error { return put(tx, r) }))
	}
	create(Put, "current")
	create(putLegacy, "older")
	for range 2 {
		if all := Of(s.View(), "shop"); len(all) != 1 || all[0].Release.ID != "current" {
			t.Errorf("the releases are %+v", all)
		}
		must(t, Migrate(t.Context(), s))
	}
	if left := configsLeft(s); len(left) > 0 {
		t.Errorf("%s is left", left[0].Spec.Name)
	}
}

// stopsAfter is a proposer that applies some transactions, and then fails like a manager that has lost its leadership.
type stopsAfter struct {
	store *store.Store
	left  int
}

func (p *stopsAfter) Apply(_ context.Context, data []byte) error {
	if p.left == 0 {
		return errors.New("not the leader")
	}
	p.left--
	return p.store.Apply(p.store.View().Index+1, data)
}

func TestMigrationOfLargeReleasesIsSplit(t *testing.T) {
	s := store.New()
	fileIDs := slices.Repeat([]string{api.NewID()}, maxFiles)
	for number := range uint64(20) {
		r := &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: api.Release{Number: number + 1}, FileIDs: fileIDs}
		must(t, s.Update(t.Context(), func(tx *store.Tx) error { return putLegacy(tx, r) }))
	}
	leader := &stopsAfter{store: s, left: 1}
	s.Connect(leader)
	if err := Migrate(t.Context(), s); err == nil || s.View().Releases.Len() == 0 || len(Of(s.View(), "shop")) != 20 {
		t.Fatalf("after one transaction, %d releases are converted: %v", s.View().Releases.Len(), err)
	}
	leader.left = 20
	must(t, Migrate(t.Context(), s))
	if n := s.View().Releases.Len(); n != 20 || len(configsLeft(s)) > 0 {
		t.Errorf("%d releases are converted", n)
	}
}

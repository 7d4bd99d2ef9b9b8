package backup

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"shoal/task/volume/tree/treetest"
)

func TestFindShrinks(t *testing.T) {
	const mib = 1 << 20
	type size struct {
		bytes int64
		files int
	}
	for name, c := range map[string]struct {
		sizes     []size
		confirmed []string
		want      []string
	}{
		"a tiny volume":             {sizes: []size{{9000, 12}, {20, 1}}},
		"a log was rotated":         {sizes: []size{{20 * mib, 10}, {4 * mib, 10}}},
		"always empty":              {sizes: []size{{0, 0}, {0, 0}}},
		"a slow decline":            {sizes: []size{{900 * mib, 9}, {700 * mib, 9}, {500 * mib, 9}, {400 * mib, 9}, {290 * mib, 9}}},
		"emptied":                   {sizes: []size{{20, 1}, {0, 0}}, want: []string{"2"}},
		"initialized again":         {sizes: []size{{500 * mib, 1200}, {40 * mib, 1000}}, want: []string{"2"}},
		"many small files are gone": {sizes: []size{{50 * mib, 5000}, {49 * mib, 10}}, want: []string{"2"}},
		"deleted in steps":          {sizes: []size{{900 * mib, 9}, {450 * mib, 9}, {200 * mib, 9}}, want: []string{"3"}},
		"it stays small":            {sizes: []size{{mib, 1}, {9, 1}, {9, 1}, {9, 1}, {9, 1}, {9, 1}}, want: []string{"2", "3", "4", "5", "6"}},
		"it has grown again":        {sizes: []size{{mib, 1}, {9, 1}, {mib, 1}}, want: []string{"2"}},
		"confirmed":                 {sizes: []size{{mib, 1}, {9, 1}, {9, 1}, {9, 1}}, confirmed: []string{"3"}},
		"again after confirmation":  {sizes: []size{{mib, 1}, {9, 1}, {0, 0}}, confirmed: []string{"2"}, want: []string{"3"}},
	} {
		var all []Snapshot
		for i, s := range c.sizes {
			all = append(all, Snapshot{ID: fmt.Sprint(i + 1), Bytes: s.bytes, Files: s.files})
		}
		var got []string
		for _, shrink := range findShrinks(all, c.confirmed) {
			got = append(got, shrink.Small.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q are too small, want %q", name, got, c.want)
		}
	}
}

func TestSmallSnapshotsPruneNothingUntilConfirmed(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	write(t, dir, "table", treetest.Bytes(1, 1<<20))
	good, _ := backUp(t, r, dir)
	write(t, dir, "table", []byte("initialized"))
	for range 5 {
		backUp(t, r, dir)
		_, pruneErr := r.Prune(t.Context(), 1)
		_, roomErr := r.MakeRoom(t.Context(), 1, ReadOptions{})
		for _, err := range []error{pruneErr, roomErr} {
			if shrink, ok := errors.AsType[*ShrinkError](err); !ok || shrink.Earlier.ID != good.ID {
				t.Fatalf("got %v, want a comparison with %s", err, good.ID)
			}
		}
	}
	if ids := verifyAll(t, r); len(ids) != 6 {
		t.Fatalf("left: %q", ids)
	}
	must(t, r.Confirm(t.Context()))
	backUp(t, r, dir)
	_, err := r.Prune(t.Context(), 1)
	must(t, err)
	if left := store.names(snapshotFolder); len(left) != 1 {
		t.Errorf("left: %q", left)
	}
}

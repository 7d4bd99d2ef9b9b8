package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func TestFindHolds(t *testing.T) {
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
		"emptied":                   {sizes: []size{{20, 1}, {0, 0}}, want: []string{"1"}},
		"initialized again":         {sizes: []size{{500 * mib, 1200}, {40 * mib, 1000}}, want: []string{"1"}},
		"many small files are gone": {sizes: []size{{50 * mib, 5000}, {49 * mib, 10}}, want: []string{"1"}},
		"deleted in steps":          {sizes: []size{{900 * mib, 9}, {450 * mib, 9}, {200 * mib, 9}}, want: []string{"1"}},
		"it stays small":            {sizes: []size{{mib, 1}, {9, 1}, {9, 1}, {9, 1}, {9, 1}, {9, 1}}, want: []string{"1"}},
		"it has grown again":        {sizes: []size{{mib, 1}, {9, 1}, {mib, 1}}, want: []string{"1"}},
		"confirmed":                 {sizes: []size{{mib, 1}, {9, 1}, {9, 1}, {9, 1}}, confirmed: []string{"3"}},
		"again after confirmation":  {sizes: []size{{mib, 1}, {9, 1}, {0, 0}}, confirmed: []string{"2"}, want: []string{"2"}},
	} {
		var all []Snapshot
		for i, s := range c.sizes {
			all = append(all, Snapshot{ID: fmt.Sprint(i + 1), Bytes: s.bytes, Files: s.files})
		}
		var got []string
		_, held := findHolds(all, snapshotNames{confirmed: c.confirmed}, time.Now())
		for _, s := range held {
			got = append(got, s.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q are held, want %q", name, got, c.want)
		}
	}
}

func TestLastLargeSnapshotIsHeld(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	until := time.Now().Add(time.Hour)
	save := func(size int) Snapshot {
		write(t, dir, "table", treetest.Bytes(byte(size), size))
		s, _ := backUp(t, r, dir)
		must(t, r.HoldUntil(t.Context(), until))
		_, err := r.Prune(t.Context(), 1)
		must(t, err)
		return s
	}
	good := save(300_000)
	save(10)
	firstExpiry := until
	until = until.Add(time.Hour)
	last := save(11)
	_, err := r.MakeRoom(t.Context(), 1, ReadOptions{})
	must(t, err)
	if ids := verifyAll(t, r); !slices.Equal(ids, []string{good.ID, last.ID}) {
		t.Fatalf("left: %q", ids)
	}
	list, err := r.List(t.Context())
	must(t, err)
	if note := list.Describe(last).Shrunk; !strings.Contains(note, good.ID) {
		t.Errorf("the small backup does not name the large one: %q", note)
	}
	names, err := r.listSnapshotFolder(t.Context())
	must(t, err)
	if _, held := findHolds(list.Snapshots, names, firstExpiry); len(held) > 0 {
		t.Errorf("a later backup has extended the hold: %+v", held)
	}

	for range 4 {
		save(400_000)
		save(12)
	}
	if ids := verifyAll(t, r); len(ids) != 4 || ids[0] != good.ID {
		t.Fatalf("left after many compactions: %q", ids)
	}
	must(t, r.Confirm(t.Context()))
	save(13)
	if left := store.names(snapshotFolder); len(left) != 1 {
		t.Errorf("left after a confirmation: %q", left)
	}
}

package backup

import (
	"bytes"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestDamage corrupts each repository object in each possible way. Verify must fail and name the object,
// unless a restore does not need it. The next backup must be complete, even though no file has changed.
func TestDamage(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	backUp(t, h.Repository, h.next)
	last, _ := backUp(t, h.Repository, h.next)
	for how, change := range map[string]func(data, other []byte) []byte{
		"flipped":   func(data, _ []byte) []byte { data[20] ^= 1; return data },
		"truncated": func(data, _ []byte) []byte { return data[:len(data)/2] },
		"emptied":   func(_, _ []byte) []byte { return []byte{} },
		"swapped":   func(_, other []byte) []byte { return other },
		"removed":   func(_, _ []byte) []byte { return nil },
	} {
		for _, folder := range []string{packFolder, indexFolder, snapshotFolder} {
			names, found := h.memory.names(folder), 0
			for i, name := range names {
				store := h.memory.clone()
				r, other := h.on(store), store.objects[names[(i+1)%len(names)]].data
				store.objects[name] = (object{data: change(bytes.Clone(store.objects[name].data), other)})
				if how == "removed" {
					delete(store.objects, name)
				}
				_, stats, err := r.Verify(t.Context(), last.ID, ReadOptions{})
				switch {
				case err == nil:
					restores(t, r, last.ID, h.next)
					if folder == indexFolder && how != "removed" && !strings.Contains(strings.Join(stats.Warnings, " "), name) {
						t.Errorf("%s %s: warnings %q", how, name, stats.Warnings)
					}
				case how != "removed":
					fails(t, err, ErrDamaged, name)
				}
				if err != nil {
					found++
				}
				s, _ := backUp(t, r, h.next)
				_, _, err = r.Verify(t.Context(), s.ID, ReadOptions{})
				must(t, err)
				h.recovers(t, store)
			}
			if (found == 0) != (folder == indexFolder) {
				t.Errorf("%s %s: Verify failed %d times", how, folder, found)
			}
		}
	}
}

func TestBackupRepairsEarlierSnapshots(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	write(t, dir, "data", treetest.Bytes(1, 1<<20))
	first, _ := backUp(t, r, dir)
	pack := store.names(packFolder)[0]
	store.objects[pack].data[20] ^= 1
	_, _, err := r.Restore(t.Context(), first.ID, t.TempDir(), ReadOptions{})
	fails(t, err, ErrDamaged, `lacks data of "data"`)

	// Until the next backup, the damaged pack has the only copy of its other chunks.
	if _, err := r.Prune(t.Context(), 1); err != nil || !slices.Contains(store.names(packFolder), pack) {
		t.Fatalf("the pack is gone: %v", err)
	}
	backUp(t, r, dir)
	restores(t, r, first.ID, dir)
}

func TestPruneKeepsDataOfADamagedRecord(t *testing.T) {
	h := newHistory(t)
	records, packs := h.memory.names(snapshotFolder), h.memory.names(packFolder)
	h.memory.objects[records[1]].data[20] ^= 1
	if all, err := h.Snapshots(t.Context()); err != nil || all[0].Damaged || !all[1].Damaged || all[1].ID != path.Base(records[1]) {
		t.Errorf("%+v, %v", all, err)
	}
	fails(t, h.prune(t, h.memory), ErrDamaged, records[1])
	if !slices.Equal(records, h.memory.names(snapshotFolder)) || !slices.Equal(packs, h.memory.names(packFolder)) {
		t.Errorf("left: %q", h.memory.names(""))
	}
}

func TestDamagedTableWithoutIndex(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	write(t, dir, "a", []byte("data"))
	backUp(t, r, dir)
	delete(store.objects, store.names(indexFolder)[0])
	pack := store.names(packFolder)[0]
	data := store.objects[pack].data
	data[len(data)-10] ^= 1
	_, stats, err := r.Verify(t.Context(), Latest, ReadOptions{})
	fails(t, err, ErrDamaged, "no readable table")
	if len(stats.Warnings) != 1 || !strings.Contains(stats.Warnings[0], pack) {
		t.Errorf("warnings: %q", stats.Warnings)
	}
}

func TestDamagedSnapshotsDoNotCountAsKept(t *testing.T) {
	store := newMemory()
	r, good, bad := open(t, store, testOptions), t.TempDir(), t.TempDir()
	write(t, good, "a", []byte("good"))
	write(t, bad, "a", []byte("bad"))
	first, _ := backUp(t, r, good)
	before := store.names(packFolder)
	backUp(t, r, bad)
	pack := slices.DeleteFunc(store.names(packFolder), func(name string) bool { return name == before[0] })[0]
	store.objects[pack].data[20] ^= 1
	_, _, err := r.Verify(t.Context(), Latest, ReadOptions{})
	fails(t, err, ErrDamaged, pack)
	_, err = r.Prune(t.Context(), 1)
	must(t, err)
	restores(t, r, first.ID, good)
}

func TestTargetThatTakesNoWrites(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	write(t, dir, "a", []byte("data"))
	backUp(t, r, dir)
	r = r.on(&hooked{Store: store, hook: func(_ int, written string, do func() error) error {
		if written != "" {
			return errInjected
		}
		return do()
	}})
	restores(t, r, Latest, dir)
	store.objects[store.names(packFolder)[0]].data[20] ^= 1
	_, _, err := r.Verify(t.Context(), Latest, ReadOptions{})
	fails(t, err, ErrDamaged, "later backups may still use it")
}

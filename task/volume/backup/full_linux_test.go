package backup

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// disk is a store with limited capacity, on which every object takes space, even an empty one.
type disk struct {
	*memory
	writing  sync.Mutex
	capacity int
}

func (d *disk) used() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.size() + len(d.objects)
}

func (d *disk) Put(ctx context.Context, name string, data []byte) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	if d.used()+len(data)+1 > d.capacity {
		return syscall.ENOSPC
	}
	return d.memory.Put(ctx, name, data)
}

// threeBackups returns a repository with three snapshots that share no data.
func threeBackups(t *testing.T) (r *Repository, store *memory, ids []string) {
	store = newMemory()
	r = open(t, store, testOptions)
	for seed := range byte(3) {
		dir := t.TempDir()
		write(t, dir, "table", treetest.Bytes(seed, 64<<10))
		s, _ := backUp(t, r, dir)
		ids = append(ids, s.ID)
	}
	return r, store, ids
}

func TestTargetWithoutAFreeByte(t *testing.T) {
	r, store, ids := threeBackups(t)
	for name, free := range map[string]func(*Repository) (Pruned, error){
		"keep":   func(r *Repository) (Pruned, error) { return r.MakeRoom(t.Context(), 1, ReadOptions{}) },
		"remove": func(r *Repository) (Pruned, error) { return r.Remove(t.Context(), ids[:2], false) },
	} {
		full := &disk{memory: store.clone()}
		full.capacity = full.used()
		done, err := free(r.on(full))
		must(t, err)
		if left := verifyAll(t, r.on(full)); !slices.Equal(left, ids[2:]) || done.Freed < 128<<10 {
			t.Errorf("%s: %q are left after %+v", name, left, done)
		}
	}
}

// TestRepackingOnAFullTarget frees packs that each still contain some needed data. The target does not have
// room to copy all of that data at once.
func TestRepackingOnAFullTarget(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, store, testOptions)
	for i := range byte(8) {
		write(t, dir, fmt.Sprint("stays", i), treetest.Bytes(i, 8<<10))
		write(t, dir, "changes", treetest.Bytes(100+i, 16<<10))
		backUp(t, r, dir)
	}
	full := &disk{memory: store}
	full.capacity = full.used() + 10<<10
	done, err := r.on(full).Prune(t.Context(), 1)
	must(t, err)
	if done.Freed < 7*16<<10 {
		t.Errorf("freed %d bytes", done.Freed)
	}
	restores(t, r, Latest, dir)
}

func TestMakeRoomKeepsTheLastGoodSnapshot(t *testing.T) {
	r, store, ids := threeBackups(t)
	before := store.names(packFolder)
	dir := t.TempDir()
	write(t, dir, "table", treetest.Bytes(9, 64<<10))
	backUp(t, r, dir)
	for _, name := range store.names(packFolder) {
		if !slices.Contains(before, name) {
			store.objects[name].data[20] ^= 1 // corruption that has not been detected yet
		}
	}
	done, err := r.MakeRoom(t.Context(), 1, ReadOptions{})
	must(t, err)
	if !slices.Equal(done.Snapshots, ids[:2]) {
		t.Errorf("removed %q", done.Snapshots)
	}
	_, _, err = r.Verify(t.Context(), ids[2], ReadOptions{})
	must(t, err)
}

func TestRemove(t *testing.T) {
	r, store, ids := threeBackups(t)
	remove := func(force bool, ids ...string) error {
		_, err := r.Remove(t.Context(), ids, force)
		return err
	}
	fails(t, remove(false, ids[0], "9-00000000"), ErrNoSnapshot, "9-00000000")
	fails(t, remove(false, ids...), ErrLastSnapshot, "would remain")
	store.objects["db/"+snapshotPath(ids[1])].data[20] ^= 1
	fails(t, remove(false, ids[0], ids[2]), ErrLastSnapshot, "would remain")
	must(t, remove(false, ids[1]))
	if left := verifyAll(t, r); !slices.Equal(left, []string{ids[0], ids[2]}) {
		t.Errorf("left: %q", left)
	}
	must(t, remove(true, ids[0], ids[2]))
	if left := store.names(""); len(left) != 1 || path.Base(left[0]) != configName {
		t.Errorf("left: %q", left)
	}
}

// appendOnly is a store whose credentials do not allow deleting objects.
type appendOnly struct{ Store }

func (appendOnly) Delete(context.Context, string) error { return errInjected }

func TestBackupsContinueWhereNothingCanBeRemoved(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	r := open(t, appendOnly{store}, testOptions)
	for i := range 3 {
		write(t, dir, "rows", []byte(strings.Repeat("row", i+1)))
		backUp(t, r, dir)
		_, err := r.Prune(t.Context(), 1)
		fails(t, err, errInjected, "does not allow removals")
	}
	restores(t, r, Latest, dir)
}

// TestMakeRoomReadsNothingInVain checks that MakeRoom downloads nothing if it cannot remove anything. This
// matters because a schedule retries a failed backup, and providers charge for downloads.
func TestMakeRoomReadsNothingInVain(t *testing.T) {
	r, store, _ := threeBackups(t)
	read := false
	_, err := r.on(appendOnly{store}).MakeRoom(t.Context(), 1, ReadOptions{Progress: func(Stats) { read = true }})
	fails(t, err, errInjected, "does not allow removals")
	if read {
		t.Error("a backup was read back, although nothing can be removed")
	}
}

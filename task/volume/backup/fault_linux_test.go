package backup

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// history is a repository that gives Prune every kind of work. The second snapshot needs only a few chunks
// from the packs of the first snapshot. The directory next needs the other chunks again, and also has new
// data.
type history struct {
	*Repository
	memory *memory
	next   string
}

func newHistory(t *testing.T) history {
	o := testOptions
	o.packSize = 16 << 10
	h := history{memory: newMemory()}
	h.Repository = open(t, h.memory, o)
	files := func(seeds ...byte) string {
		dir := t.TempDir()
		for _, seed := range seeds {
			write(t, dir, fmt.Sprint(seed), treetest.Bytes(seed, 4<<10))
		}
		return dir
	}
	backUp(t, h.Repository, files(1, 2, 3, 4, 5, 6, 7, 8))
	backUp(t, h.Repository, files(1, 9))
	h.next = files(1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12, 13, 14)
	return h
}

func (h history) backUpNext(t *testing.T, store Store) error {
	_, _, err := h.on(store).Backup(t.Context(), h.next, BackupOptions{})
	return err
}

func (h history) prune(t *testing.T, store Store) error {
	_, err := h.on(store).Prune(t.Context(), 1)
	return err
}

// recovers checks that the next backup and Prune succeed, and leave only the objects that this backup needs.
func (h history) recovers(t *testing.T, store *memory) {
	t.Helper()
	store.makeLocksStale()
	must(t, h.backUpNext(t, store), h.prune(t, store))
	litter := slices.ContainsFunc(store.names(""), func(name string) bool { return strings.Contains(name, "/.") })
	if ids := verifyAll(t, h.on(store)); len(ids) != 1 || litter || len(store.names(lockFolder)) > 0 || store.size() > 2*13*4<<10 {
		t.Fatalf("%d bytes in %q", store.size(), store.names(""))
	}
}

func TestFailureAtEveryOperation(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	before := verifyAll(t, h.Repository)
	for name, c := range map[string]struct {
		run   func(*testing.T, Store) error
		stays []string
	}{"backup": {h.backUpNext, before}, "prune": {h.prune, before[1:]}} {
		for _, fault := range []string{"killed", "refused", "answer lost"} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				for at := 0; ; at++ {
					store := h.memory.clone()
					faulty := &hooked{Store: store, hook: func(n int, written string, do func() error) error {
						switch {
						case n < at || n > at && fault != "killed":
							return do()
						case fault == "answer lost":
							_ = do()
						case fault == "killed" && n == at && written != "":
							_ = store.Put(t.Context(), path.Join(path.Dir(written), "."+path.Base(written)), []byte("half"))
						}
						return errInjected
					}}
					err := c.run(t, faulty)
					if err != nil && !errors.Is(err, errInjected) {
						t.Fatalf("operation %d: %v", at, err)
					}
					ids := verifyAll(t, h.on(store.clone()))
					if !strings.Contains(fmt.Sprint(ids), strings.Join(c.stays, " ")) || err == nil && len(ids) == len(before) {
						t.Fatalf("operation %d: snapshots %v after %v", at, ids, err)
					}
					h.recovers(t, store)
					if int(faulty.count.Load()) <= at {
						return
					}
				}
			})
		}
	}
}

func TestInterruptedBackupIsNotSentAgain(t *testing.T) {
	h := newHistory(t)
	fails(t, h.backUpNext(t, &hooked{Store: h.memory, hook: func(_ int, written string, do func() error) error {
		if strings.Contains(written, indexFolder) {
			return errInjected
		}
		return do()
	}}), errInjected, "")
	if s, _ := backUp(t, h.Repository, h.next); s.Added >= 4<<10 {
		t.Errorf("sent %d bytes again", s.Added)
	}
	restores(t, h.Repository, Latest, h.next)
}

// startUntil runs an operation and blocks it just before its nth request, as if its host were paused. Calling
// finish lets the operation continue.
func startUntil(n int, store Store, run func(Store) error) (paused bool, finish func() error) {
	reached, resume, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	reach := sync.OnceFunc(func() { close(reached) })
	go func() {
		done <- run(&hooked{Store: store, hook: func(i int, _ string, do func() error) error {
			if i >= n {
				reach()
				<-resume
			}
			return do()
		}})
	}()
	select {
	case <-reached:
		return true, func() error { close(resume); return <-done }
	case err := <-done:
		return false, func() error { return err }
	}
}

// TestConcurrentWriters pauses one writer at each of its requests, and runs a second writer up to each of its
// own requests. Then both finish in turn. Either writer may give up, but no snapshot may be lost.
func TestConcurrentWriters(t *testing.T) {
	if testing.Short() {
		t.Skip("runs two writers for each pair of their requests")
	}
	t.Parallel()
	h := newHistory(t)
	for name, pair := range map[string][2]func(*testing.T, Store) error{
		"backup, prune": {h.backUpNext, h.prune}, "prune, backup": {h.prune, h.backUpNext},
		"prune, prune": {h.prune, h.prune}, "backup, backup": {h.backUpNext, h.backUpNext},
	} {
		t.Run(name, func(t *testing.T) {
			for i, firstPaused := 0, true; firstPaused; i++ {
				for j, secondPaused := 0, true; secondPaused; j++ {
					store := h.memory.clone()
					var first, second func() error
					firstPaused, first = startUntil(i, store, func(s Store) error { return pair[0](t, s) })
					store.makeLocksStale()
					secondPaused, second = startUntil(j, store, func(s Store) error { return pair[1](t, s) })
					h.checkOutcome(t, store, first(), second())
				}
			}
		})
	}
}

func (h history) checkOutcome(t *testing.T, store Store, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil && !errors.Is(err, ErrBusy) {
			t.Fatal(err)
		}
	}
	all, err := h.on(store).Snapshots(t.Context())
	must(t, err)
	whole := 0
	for _, s := range all {
		if _, _, err := h.on(store).Verify(t.Context(), s.ID, ReadOptions{}); err == nil {
			whole++
		} else if !strings.Contains(fmt.Sprint(errs), s.ID+" may be incomplete") {
			t.Fatalf("%v, after %v", err, errs)
		}
	}
	if whole == 0 {
		t.Fatalf("no snapshot is left after %v", errs)
	}
}

func TestPruneYieldsToABackup(t *testing.T) {
	h := newHistory(t)
	packs := h.memory.names(packFolder)
	_, finish := startUntil(4, h.memory, func(s Store) error { return h.backUpNext(t, s) })
	done, err := h.Prune(t.Context(), 1)
	fails(t, err, ErrBusy, "a later run")
	if len(done.Snapshots) != 1 || !slices.Equal(packs, h.memory.names(packFolder)) {
		t.Errorf("%+v", done)
	}
	must(t, finish())
	restores(t, h.Repository, Latest, h.next)
}

func TestPruneRepacksAndJoinsIndexes(t *testing.T) {
	h := newHistory(t)
	if must(t, h.prune(t, h.memory)); h.memory.size() > 3*4<<10 {
		t.Errorf("two files of 4 KiB take %d bytes", h.memory.size())
	}
	for i := range 2 * maxSmallIndexes {
		write(t, h.next, fmt.Sprint("new", i), treetest.Bytes(byte(100+i), 4<<10))
		must(t, h.backUpNext(t, h.memory), h.prune(t, h.memory))
	}
	if indexes := h.memory.names(indexFolder); len(indexes) > maxSmallIndexes {
		t.Errorf("%d indexes", len(indexes))
	}
	restores(t, h.Repository, Latest, h.next)
}

func TestHeartbeatsKeepALockFresh(t *testing.T) {
	h := newHistory(t)
	synctest.Test(t, func(t *testing.T) {
		l, err := h.lock(t.Context(), useLock)
		must(t, err)
		h.memory.makeLocksStale()
		<-time.After(heartbeatPeriod) // in simulated time
		synctest.Wait()
		fails(t, h.prune(t, h.memory), ErrBusy, "a later run")
		l.release(t.Context())
		must(t, h.prune(t, h.memory))
	})
}

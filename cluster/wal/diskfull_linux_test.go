package wal

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestDiskFull fills a real filesystem until the log file cannot grow any more.
func TestDiskFull(t *testing.T) {
	testenv.Need(t, testenv.Root)
	for _, size := range []string{"size=300k", "size=1m", "size=3m"} {
		t.Run(size, func(t *testing.T) {
			dir := t.TempDir()
			if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, size); err != nil {
				t.Fatalf("mount: %v", err)
			}
			t.Cleanup(func() {
				if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
					t.Error(err)
				}
			})
			path := filepath.Join(dir, "raft.wal")
			if err := Create(path, who, nil); err != nil {
				t.Fatal(err)
			}
			var told error
			s, err := Open(path, who, func(err error) { told = err })
			if err != nil {
				t.Fatal(err)
			}

			var acknowledged []*raft.Log
			rng := rand.New(rand.NewPCG(5, 5))
			for i := uint64(1); ; i++ {
				batch := entries(rng, i, i, 8000)
				if err = s.StoreLogs(batch); err != nil {
					break
				}
				acknowledged = append(acknowledged, batch...)
				if i > 10000 {
					t.Fatal("the disk never filled up")
				}
			}
			if !errors.Is(err, syscall.ENOSPC) || !errors.Is(told, syscall.ENOSPC) {
				t.Fatalf("writing to a full disk: %v; the owner was told: %v", err, told)
			}
			if len(acknowledged) < 10 {
				t.Fatalf("only %d entries fitted", len(acknowledged))
			}
			// After the failure, the store accepts no more writes, but raft must not panic.
			if err := s.Set([]byte("LastVoteCand"), []byte("x")); err == nil {
				t.Fatal("a failed store took a vote")
			}
			if err := s.SetUint64([]byte("CurrentTerm"), 5); err != nil {
				t.Fatalf("raft would have panicked: %v", err)
			}
			for _, want := range acknowledged {
				var e raft.Log
				if err := s.GetLog(want.Index, &e); err != nil || !sameEntry(want, &e) {
					t.Fatalf("raft would have panicked while it reads entry %d: %v", want.Index, err)
				}
			}
			mustClose(t, s)

			if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=32m"); err != nil {
				t.Fatal(err)
			}
			s = openStore(t, path)
			got, values, err := stored(s)
			if err != nil {
				t.Fatal(err)
			}
			// The entry whose write failed may or may not be in the log. All other entries must be there.
			if len(got) > len(acknowledged)+1 {
				t.Fatalf("%d entries came out of %d", len(got), len(acknowledged))
			}
			if len(got) < len(acknowledged) || !slices.EqualFunc(acknowledged, got[:len(acknowledged)], sameEntry) {
				t.Fatalf("%d entries came out of %d, or others", len(got), len(acknowledged))
			}
			if values["CurrentTerm"] != "" {
				t.Fatal("a term was kept that could not be written")
			}
			last, _ := s.LastIndex()
			if err := s.StoreLogs(entries(rng, last+1, last+100, 8000)); err != nil {
				t.Fatal(err)
			}
			mustClose(t, s)
			mustClose(t, openStore(t, path))
		})
	}
}

// TestNoRoomToRepair opens a log with an unfinished write while the disk is full. The log is not corrupt, so
// the error must not say that it is.
func TestNoRoomToRepair(t *testing.T) {
	testenv.Need(t, testenv.Root)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=2m"); err != nil {
		t.Fatalf("mount: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	path := filepath.Join(dir, "raft.wal")
	s := newStore(t, path)
	if err := s.StoreLogs(entries(rand.New(rand.NewPCG(1, 1)), 1, 10, 300)); err != nil {
		t.Fatal(err)
	}
	end := s.file.end
	mustClose(t, s)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	// Simulate the last sector of a half-megabyte write, in a file whose other space is not allocated.
	const last = 512 << 10
	if err := errors.Join(f.Truncate(end), f.Truncate(step)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("the end of an entry"), last); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}

	if _, err := Open(path, who, nil); !errors.Is(err, syscall.ENOSPC) || errdefs.IsDataLoss(err) {
		t.Errorf("on a full disk: %v", err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, path)
	if last, _ := s.LastIndex(); last != 10 {
		t.Errorf("the log ends with entry %d", last)
	}
	mustClose(t, s)
}

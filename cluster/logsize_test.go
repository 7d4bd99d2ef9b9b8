package cluster

import (
	"bytes"
	"testing"
	"time"
)

// TestSnapshotBySize checks that a few large log entries trigger a Raft snapshot. The next snapshot is taken
// only when the new entries hold more data than the state itself.
func TestSnapshotBySize(t *testing.T) {
	cfg := singleConfig(t.TempDir(), Bootstrap)
	cfg.SnapshotSize, cfg.SnapshotCheck = 100_000, 10*time.Millisecond
	m := startMember(t, cfg)
	m.waitLeader(t)
	apply := func(size int) {
		t.Helper()
		if err := m.Apply(deadline(t), bytes.Repeat([]byte("x"), size)); err != nil {
			t.Fatal(err)
		}
	}
	taken := func() uint64 {
		all, err := m.snapshots.List()
		if err != nil {
			t.Fatal(err)
		}
		if len(all) == 0 {
			return 0
		}
		return all[0].Index
	}
	next := func(than uint64) uint64 {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); taken() == than; time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("no snapshot after that of entry %d", than)
			}
		}
		return taken()
	}
	apply(90_000)
	time.Sleep(50 * time.Millisecond)
	if at := taken(); at != 0 {
		t.Fatalf("a snapshot at entry %d, before there was enough data", at)
	}
	apply(300_000)
	first := next(0)
	apply(200_000) // This entry is smaller than the state, so it must not trigger a snapshot.
	time.Sleep(50 * time.Millisecond)
	if at := taken(); at != first {
		t.Fatalf("a snapshot at entry %d, too soon after that of entry %d", at, first)
	}
	apply(300_000)
	next(first)
}

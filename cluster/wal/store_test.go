package wal

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
)

var who = seal.NewKey(seal.Owner{ClusterID: "cluster1", NodeID: "node1"})

func newStore(t testing.TB, path string) *Store {
	t.Helper()
	if err := Create(path, who, nil); err != nil {
		t.Fatal(err)
	}
	return openStore(t, path)
}

func openStore(t testing.TB, path string) *Store {
	t.Helper()
	s, err := Open(path, who, func(err error) { t.Errorf("the store failed: %v", err) })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// fastDir returns an in-memory directory if possible, because the corruption tests run many iterations and do
// not depend on the disk.
func fastDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "wal")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func mustClose(t testing.TB, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// entries returns log entries with content from the given random source.
func entries(rng *rand.Rand, from, to uint64, size int) []*raft.Log {
	var out []*raft.Log
	for i := from; i <= to; i++ {
		data := make([]byte, rng.IntN(size))
		for j := range data {
			data[j] = byte(rng.Uint32())
		}
		e := &raft.Log{Index: i, Term: 1 + i/100, Type: raft.LogCommand, Data: data, AppendedAt: time.Unix(0, int64(i)*1e6)}
		if i%7 == 0 {
			e.Extensions = []byte("ext")
		}
		out = append(out, e)
	}
	return out
}

// stored returns everything in the store.
func stored(s *Store) ([]*raft.Log, map[string]string, error) {
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	var logs []*raft.Log
	if last > 0 {
		for i := first; i <= last; i++ {
			var e raft.Log
			if err := s.GetLog(i, &e); err != nil {
				return nil, nil, err
			}
			logs = append(logs, &e)
		}
	}
	values := map[string]string{}
	for _, k := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
		v, err := s.Get([]byte(k))
		if err != nil {
			return nil, nil, err
		}
		values[k] = string(v)
	}
	return logs, values, nil
}

func TestStoreKeepsEverythingAcrossReopen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.wal")
	s := newStore(t, path)
	rng := rand.New(rand.NewPCG(1, 1))
	want := entries(rng, 1, 300, 3000)
	for chunk := want; len(chunk) > 0; {
		n := min(1+rng.IntN(20), len(chunk))
		if err := s.StoreLogs(chunk[:n]); err != nil {
			t.Fatal(err)
		}
		chunk = chunk[n:]
	}
	if err := s.SetUint64([]byte("CurrentTerm"), 7); err != nil {
		t.Fatal(err)
	}
	if err := s.Set([]byte("LastVoteCand"), []byte("node2")); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)

	s = openStore(t, path)
	got, _, err := stored(s)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Fatal(d)
	}
	if n, err := s.GetUint64([]byte("CurrentTerm")); n != 7 || err != nil {
		t.Fatalf("CurrentTerm = %d, %v", n, err)
	}
	if n, err := s.GetUint64([]byte("never set")); n != 0 || err != nil {
		t.Fatalf("a value never set = %d, %v", n, err)
	}

	// Raft removes the oldest entries after a snapshot, and the newest entries when a new leader replaces them.
	for _, del := range [][2]uint64{{1, 120}, {290, 300}} {
		if err := s.DeleteRange(del[0], del[1]); err != nil {
			t.Fatal(err)
		}
	}
	for _, gone := range []uint64{1, 120, 290, 300, 301} {
		if err := s.GetLog(gone, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("entry %d: %v", gone, err)
		}
	}
	mustClose(t, s)
	s = openStore(t, path)
	got, _, err = stored(s)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want[120:289], got); d != "" {
		t.Fatal(d)
	}

	// An empty log continues after the installed snapshot.
	if err := s.DeleteRange(121, 289); err != nil {
		t.Fatal(err)
	}
	if err := s.StoreLogs(entries(rng, 1000, 1001, 10)); err != nil {
		t.Fatal(err)
	}
	if first, _ := s.FirstIndex(); first != 1000 {
		t.Fatalf("first index %d", first)
	}
	mustClose(t, s)
}

// TestAppendDuringCompaction covers raft appending and compacting concurrently. Neither operation may affect
// the other end of the log.
func TestAppendDuringCompaction(t *testing.T) {
	path := filepath.Join(fastDir(t), "raft.wal")
	s := newStore(t, path)
	rng := rand.New(rand.NewPCG(6, 6))
	if err := s.StoreLogs(entries(rng, 1, 10, 50)); err != nil {
		t.Fatal(err)
	}
	var compacting sync.WaitGroup
	compacting.Go(func() {
		for {
			first, _ := s.FirstIndex()
			last, _ := s.LastIndex()
			if last >= 3000 {
				return
			}
			if first+10 < last {
				if err := s.DeleteRange(first, last-10); err != nil {
					t.Error(err)
					return
				}
			}
		}
	})
	for i := uint64(11); i <= 3000; i += 5 {
		if err := s.StoreLogs(entries(rng, i, min(i+4, 3000), 50)); err != nil {
			t.Fatal(err)
		}
	}
	compacting.Wait()
	mustClose(t, s)
	mustClose(t, openStore(t, path))
}

func TestStoreRefusesAGap(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.wal")
	if err := Create(path, who, nil); err != nil {
		t.Fatal(err)
	}
	var told error
	s, err := Open(path, who, func(err error) { told = err })
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	if err := s.StoreLogs(entries(rng, 1, 3, 10)); err != nil {
		t.Fatal(err)
	}
	if err := s.StoreLogs(entries(rng, 5, 5, 10)); err == nil {
		t.Fatal("a gap was stored")
	}
	if told == nil {
		t.Fatal("the owner was not told")
	}
	if err := s.StoreLogs(entries(rng, 4, 4, 10)); !errors.Is(err, told) {
		t.Fatalf("a failed store went on: %v", err)
	}
	mustClose(t, s)
}

func TestOpenRefusesWhatIsNotOurs(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "raft.wal")
	s := newStore(t, path)

	if _, err := Open(path, who, nil); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("open twice: %v", err)
	}
	mustClose(t, s)

	for _, other := range []seal.Owner{{ClusterID: "cluster2", NodeID: "node1"}, {ClusterID: "cluster1", NodeID: "node2"}, who.Owner()} {
		_, err := Open(path, seal.NewKey(other), nil)
		if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), path) {
			t.Errorf("open as %+v: %v", other, err)
		}
	}
	if _, err := Open(filepath.Join(dir, "none.db"), who, nil); !errdefs.IsNotFound(err) {
		t.Errorf("open a missing file: %v", err)
	}
	if err := Create(path, who, nil); !errdefs.IsAlreadyExists(err) {
		t.Errorf("create over a file: %v", err)
	}
	empty := filepath.Join(dir, "empty.db")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var damaged *DamagedError
	if _, err := Open(empty, who, nil); !errors.As(err, &damaged) || !errdefs.IsDataLoss(err) {
		t.Errorf("open an empty file: %v", err)
	}
	mustClose(t, openStore(t, path)) // nothing above damaged the file
}

func TestCreateInterruptedLeavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.wal")
	boom := errors.New("boom")
	if err := Create(path, who, func(*Store) error { return boom }); !errors.Is(err, boom) {
		t.Fatal(err)
	}
	if _, err := os.Lstat(path); err == nil {
		t.Fatal("a log that was never finished has appeared")
	}
	mustClose(t, newStore(t, path))
}

// TestOpenAfterDamage corrupts a valid log file at random. Each time, Open must either fail with an error
// that names the file, or return a complete, correct and writable log.
func TestOpenAfterDamage(t *testing.T) {
	dir := fastDir(t)
	path := filepath.Join(dir, "raft.wal")
	rng := rand.New(rand.NewPCG(2024, 7))
	s := newStore(t, path)
	log := entries(rng, 1, 1500, 600)
	for i := 0; i < len(log); i += 10 {
		if err := s.StoreLogs(log[i : i+10]); err != nil {
			t.Fatal(err)
		}
	}
	big := &raft.Log{Index: 1501, Term: 99, Data: bytes.Repeat([]byte("overflow"), 3000)}
	if err := s.StoreLog(big); err != nil {
		t.Fatal(err)
	}
	for k, v := range map[string]uint64{"CurrentTerm": 99, "LastVoteTerm": 98} {
		if err := s.SetUint64([]byte(k), v); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.DeleteRange(1, 400); err != nil {
		t.Fatal(err)
	}
	wantLog, wantValues, err := stored(s)
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	healthy, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(healthy, "\x00"))

	kinds := []struct {
		name   string
		damage func(b []byte) []byte
	}{
		{"flip one bit", func(b []byte) []byte { b[rng.IntN(used)] ^= 1 << rng.IntN(8); return b }},
		{"flip a bit of the header", func(b []byte) []byte { b[rng.IntN(200)] ^= 1 << rng.IntN(8); return b }},
		{"random bytes", func(b []byte) []byte {
			at := rng.IntN(used)
			for i := at; i < min(at+1+rng.IntN(64), len(b)); i++ {
				b[i] = byte(rng.Uint32())
			}
			return b
		}},
		{"zeroed page", func(b []byte) []byte { at := rng.IntN(used/4096) * 4096; clear(b[at : at+4096]); return b }},
		{"page in another's place", func(b []byte) []byte {
			from, to := rng.IntN(used/4096)*4096, rng.IntN(used/4096)*4096
			copy(b[to:to+4096], b[from:from+4096])
			return b
		}},
		{"truncated", func(b []byte) []byte { return b[:rng.IntN(len(b))] }},
	}
	for _, kind := range kinds {
		t.Run(strings.ReplaceAll(kind.name, " ", "-"), func(t *testing.T) {
			var refused, sound int
			for trial := range repeat.Times(10, 50, 100) {
				victim := filepath.Join(dir, "victim.db")
				if err := os.WriteFile(victim, kind.damage(bytes.Clone(healthy)), 0o600); err != nil {
					t.Fatal(err)
				}
				s, err := Open(victim, who, nil)
				if err != nil {
					var d *DamagedError
					if !errors.As(err, &d) || !strings.Contains(err.Error(), victim) {
						t.Fatalf("trial %d: refused with %v", trial, err)
					}
					refused++
					continue
				}
				sound++
				if err := sameAndWritable(s, victim, wantLog, wantValues); err != nil {
					t.Fatalf("trial %d: opened, but %v", trial, err)
				}
			}
			t.Logf("%d refused, %d opened sound", refused, sound)
			if refused == 0 {
				t.Fatal("no damage was ever noticed")
			}
		})
	}
}

func sameEntry(a, b *raft.Log) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && a.AppendedAt.Equal(b.AppendedAt) &&
		bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
}

func sameAndWritable(s *Store, path string, wantLog []*raft.Log, wantValues map[string]string) error {
	check := func(s *Store, want []*raft.Log) error {
		log, values, err := stored(s)
		if err != nil {
			return err
		}
		if !maps.Equal(wantValues, values) || !slices.EqualFunc(want, log, sameEntry) {
			return errors.New("its content differs")
		}
		return nil
	}
	if err := check(s, wantLog); err != nil {
		return err
	}
	last, _ := s.LastIndex()
	more := entries(rand.New(rand.NewPCG(3, 3)), last+1, last+60, 600)
	for i := 0; i < len(more); i += 10 {
		if err := s.StoreLogs(more[i : i+10]); err != nil {
			return err
		}
	}
	if err := s.Close(); err != nil {
		return err
	}
	s, err := Open(path, who, nil)
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	if err := check(s, append(wantLog[:len(wantLog):len(wantLog)], more...)); err != nil {
		return err
	}
	return s.Close()
}

func TestDamageUnderARunningStoreIsNoticed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.wal")
	mustClose(t, newStore(t, path))
	for name, damage := range map[string]func() error{
		"changed": func() error {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			b[headerSize+100] ^= 1
			return os.WriteFile(path, b, 0o600)
		},
		"cut short": func() error { return os.Truncate(path, 4096) },
	} {
		t.Run(name, func(t *testing.T) {
			var told error
			s, err := Open(path, who, func(err error) { told = err })
			if err != nil {
				t.Fatal(err)
			}
			last, _ := s.LastIndex()
			if err := s.StoreLogs(entries(rand.New(rand.NewPCG(4, 4)), last+1, last+100, 500)); err != nil {
				t.Fatal(err)
			}
			s.recent.newest = nil // clear the cache, so that entries are read from the file
			if err := damage(); err != nil {
				t.Fatal(err)
			}
			var damaged *DamagedError
			if err := s.GetLog(1, new(raft.Log)); !errors.As(err, &damaged) || !errors.As(told, &damaged) {
				t.Fatalf("read: %v, told: %v", err, told)
			}
			if err := s.StoreLogs(entries(rand.New(rand.NewPCG(4, 4)), last+101, last+101, 500)); err == nil {
				t.Fatal("a damaged store was written to")
			}
			mustClose(t, s)
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			mustClose(t, newStore(t, path))
		})
	}
}

// TestFramesDoNotMove copies frames within a log file and between log files of one node. A frame must only be
// valid at the position where it was written.
func TestFramesDoNotMove(t *testing.T) {
	dir := fastDir(t)
	fill := func(name string) (path string, content []byte, second int64) {
		path = filepath.Join(dir, name)
		s := newStore(t, path)
		for i := uint64(1); i <= 3; i++ { // all entries have the same length
			if err := s.StoreLog(&raft.Log{Index: i, Term: 1, Data: []byte("content")}); err != nil {
				t.Fatal(err)
			}
		}
		second = s.content.frames[1].at
		mustClose(t, s)
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return path, content, second
	}
	path, ours, second := fill("a")
	_, other, _ := fill("b")
	length := second - headerSize
	for name, from := range map[string][]byte{
		"from another place": ours[headerSize:][:length],
		"from another file":  other[second:][:length],
	} {
		moved := bytes.Clone(ours)
		copy(moved[second:], from)
		// write a valid frame header, as deliberate tampering would
		head{size: uint32(length - frameHead - 1)}.put(moved[second:], second)
		if err := os.WriteFile(path, moved, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, who, nil); !errdefs.IsDataLoss(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAppendInTerm(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.wal")
	s := newStore(t, path)
	// the entry follows a snapshot
	if err := s.AppendInTerm(&raft.Log{Index: 40, Term: 9, Type: raft.LogConfiguration}); err != nil {
		t.Fatal(err)
	}
	if err := s.AppendInTerm(&raft.Log{Index: 41, Term: 11}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	s = openStore(t, path)
	log, _, err := stored(s)
	if err != nil || len(log) != 2 || log[0].Index != 40 || log[1].Term != 11 {
		t.Fatalf("%v, %v", log, err)
	}
	if err := errors.Join(s.AppendInTerm(&raft.Log{Index: 42, Term: 12}), s.StoreLog(&raft.Log{Index: 43, Term: 12})); err != nil {
		t.Fatal(err)
	}
	for i := uint64(40); i <= 43; i++ {
		var e raft.Log
		if err := s.GetLog(i, &e); err != nil || e.Index != i {
			t.Errorf("entry %d: %+v, %v", i, e, err)
		}
	}
	if term, err := s.GetUint64([]byte(termKey)); term != 12 || err != nil {
		t.Fatalf("term %d, %v", term, err)
	}
	mustClose(t, s)
}

// TestReadsFromTheFile reads, in any order, entries that are no longer cached in memory.
func TestReadsFromTheFile(t *testing.T) {
	s := newStore(t, filepath.Join(fastDir(t), "raft.wal"))
	defer mustClose(t, s)
	const size, last = 100 << 10, 40
	want := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, size) }
	for i := uint64(1); i <= last; i += 2 {
		if err := s.StoreLogs([]*raft.Log{{Index: i, Data: want(i)}, {Index: i + 1, Data: want(i + 1)}}); err != nil {
			t.Fatal(err)
		}
	}
	if s.recent.size > recentSize {
		t.Errorf("%d bytes are still in memory", s.recent.size)
	}
	for _, i := range rand.New(rand.NewPCG(9, 9)).Perm(last) {
		var e raft.Log
		if err := s.GetLog(uint64(i+1), &e); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(e.Data, want(uint64(i+1))) {
			t.Errorf("entry %d differs", i+1)
		}
	}
}

// TestCompactionFreesSpace writes and removes many more entries than it keeps. The file must stay small and
// still contain the kept entries.
func TestCompactionFreesSpace(t *testing.T) {
	path := filepath.Join(fastDir(t), "raft.wal")
	s := newStore(t, path)
	rng := rand.New(rand.NewPCG(10, 10))
	if err := s.SetUint64([]byte(termKey), 7); err != nil {
		t.Fatal(err)
	}
	var kept []*raft.Log
	for i := uint64(1); i < 30000; i += 1000 {
		kept = entries(rng, i, i+999, 1000)
		if err := s.StoreLogs(kept); err != nil {
			t.Fatal(err)
		}
		if err := s.DeleteRange(1, i+899); err != nil {
			t.Fatal(err)
		}
	}
	kept = kept[900:]
	check := func() {
		t.Helper()
		log, values, err := stored(s)
		if err != nil || !slices.EqualFunc(kept, log, sameEntry) || values[termKey] != "\x00\x00\x00\x00\x00\x00\x00\x07" {
			t.Fatalf("%d entries instead of %d, %v, %v", len(log), len(kept), values, err)
		}
	}
	check()
	mustClose(t, s)
	if info, err := os.Stat(path); err != nil || info.Size() > 3*step {
		t.Errorf("%d bytes for %d entries, %v", info.Size(), len(kept), err)
	}
	s = openStore(t, path)
	check()
	mustClose(t, s)
}

// TestFailedCompactionIsReported blocks the name of the new file. The store must report that, and keep working.
func TestFailedCompactionIsReported(t *testing.T) {
	path := filepath.Join(fastDir(t), "raft.wal")
	s := newStore(t, path)
	var reported []error
	s.OnCompactionError = func(err error) { reported = append(reported, err) }
	if err := os.MkdirAll(filepath.Join(path+".new", "occupied"), 0o700); err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(12, 12))
	last := uint64(0)
	for s.file.end < 2*step {
		if err := s.StoreLogs(entries(rng, last+1, last+1000, 1000)); err != nil {
			t.Fatal(err)
		}
		last += 1000
	}
	before := s.file.end
	if err := s.DeleteRange(1, last-2); err != nil || len(reported) != 1 {
		t.Fatalf("removing entries returned %v and reported %v, want no error and one report", err, reported)
	}
	if err := os.RemoveAll(path + ".new"); err != nil {
		t.Fatal(err)
	}
	if err := s.DeleteRange(1, last-1); err != nil || len(reported) != 1 || s.file.end >= before {
		t.Errorf("the next attempt returned %v, reported %v and left %d of %d bytes", err, reported, s.file.end, before)
	}
	mustClose(t, s)
}

// TestUnfinishedWrite opens log files as a crash during a write would leave them, with any sectors of that
// write missing. Everything before the write must be there, and at most a prefix of the write itself.
func TestUnfinishedWrite(t *testing.T) {
	dir := fastDir(t)
	path := filepath.Join(dir, "raft.wal")
	rng := rand.New(rand.NewPCG(11, 11))
	read := func() []byte {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for _, size := range []int{1, 300, 3000, 40000} {
		s := newStore(t, path)
		if err := s.StoreLogs(entries(rng, 1, 20, 300)); err != nil {
			t.Fatal(err)
		}
		before := read()
		log, _, err := stored(s)
		if err != nil {
			t.Fatal(err)
		}
		written := entries(rng, 21, 30, size)
		if err := s.StoreLogs(written); err != nil {
			t.Fatal(err)
		}
		mustClose(t, s)
		after := read()
		copy(after[markAt:headerSize], before[markAt:headerSize])
		first := len(bytes.TrimRight(before, "\x00")) / sector
		last := len(bytes.TrimRight(after, "\x00")) / sector
		for trial := range repeat.Times(10, 60, 60) {
			torn := bytes.Clone(after)
			missing := 0
			for at := first; at <= last; at++ {
				if rng.IntN(4) > 0 && (trial > 0 || at < last) {
					continue
				}
				missing++
				clear(torn[at*sector:][:sector])
				if at*sector < len(before) {
					copy(torn[at*sector:][:sector], before[at*sector:])
				}
			}
			if err := os.WriteFile(path, torn, 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := Open(path, who, nil)
			if err != nil {
				t.Fatalf("entries of up to %d bytes, %d of %d sectors missing: %v", size, missing, last-first+1, err)
			}
			found, _, err := stored(s)
			if err != nil {
				t.Fatal(err)
			}
			whole := append(slices.Clone(log), written...)
			if len(found) < len(log) || missing == 0 && len(found) < len(whole) || !slices.EqualFunc(found, whole[:len(found)], sameEntry) {
				t.Fatalf("%d entries came out of %d and an unfinished write", len(found), len(log))
			}
			if err := sameAndWritable(s, path, found, map[string]string{"CurrentTerm": "", "LastVoteTerm": "", "LastVoteCand": ""}); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

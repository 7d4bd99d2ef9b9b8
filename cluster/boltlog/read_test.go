package boltlog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

var who = seal.NewKey(seal.Owner{ClusterID: "cluster1", NodeID: "node1"})

func (b bounds) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, b.first), b.last)
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func encodeEntry(e *raft.Log) []byte {
	b := binary.BigEndian.AppendUint64(nil, e.Term)
	b = append(b, byte(e.Type))
	b = binary.BigEndian.AppendUint64(b, uint64(e.AppendedAt.UnixNano()))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Extensions)))
	return who.Seal(entryPlace(e.Index), append(append(b, e.Data...), e.Extensions...))
}

// write creates a raft log in the bbolt format of earlier releases. It uses several transactions so that the
// file also contains free pages.
func write(t testing.TB, path string, log []*raft.Log, values stable) {
	t.Helper()
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	mark, err := json.Marshal(stampOf(who))
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	for from := 0; from == 0 || from < len(log); from += 10 {
		err := db.Update(func(tx *bolt.Tx) error {
			entries, err := tx.CreateBucketIfNotExists([]byte(logBucket))
			if err != nil {
				return err
			}
			meta, err := tx.CreateBucketIfNotExists([]byte(metaBucket))
			if err != nil {
				return err
			}
			b := bounds{}
			for _, e := range log[from:min(from+10, len(log))] {
				if err := entries.Put(indexKey(e.Index), encodeEntry(e)); err != nil {
					return err
				}
				b = bounds{log[0].Index, e.Index}
			}
			return errors.Join(
				meta.Put([]byte(stampKey), append(binary.BigEndian.AppendUint32(nil, stampSum(mark)), mark...)),
				meta.Put([]byte(stableKey), who.Seal(valuePlace(stableKey), text)),
				meta.Put([]byte(boundsKey), who.Seal(valuePlace(boundsKey), b.encode())),
			)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

func entries(from, to uint64, size int) []*raft.Log {
	rng := rand.New(rand.NewPCG(from, to))
	var out []*raft.Log
	for i := from; i <= to; i++ {
		data := make([]byte, rng.IntN(size))
		for j := range data {
			data[j] = byte(rng.Uint32())
		}
		e := &raft.Log{Index: i, Term: 1 + i/100, Type: raft.LogCommand, Data: data, AppendedAt: time.Unix(0, int64(i))}
		if i%7 == 0 {
			e.Extensions = []byte("ext")
		}
		out = append(out, e)
	}
	return out
}

func read(path string, key *seal.Key) (log []*raft.Log, values stable, err error) {
	values, err = Read(path, key, func(e *raft.Log) error {
		log = append(log, e)
		return nil
	})
	return log, values, err
}

func same(a, b *raft.Log) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && a.AppendedAt.Equal(b.AppendedAt) &&
		bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
}

func TestRead(t *testing.T) {
	for name, want := range map[string][]*raft.Log{"empty": nil, "small": entries(1, 3, 20), "behind a snapshot": entries(900, 2400, 600), "large": entries(1, 30, 100_000)} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "raft.db")
			values := stable{"CurrentTerm": []byte("7")}
			write(t, path, want, values)
			got, found, err := read(path, who)
			if err != nil || !slices.EqualFunc(want, got, same) || !maps.EqualFunc(values, found, bytes.Equal) {
				t.Fatalf("%d entries of %d, %v, %v", len(got), len(want), found, err)
			}
			stop := errors.New("enough")
			if _, err := Read(path, who, func(*raft.Log) error { return stop }); len(want) > 0 && !errors.Is(err, stop) {
				t.Errorf("the caller's error was lost: %v", err)
			}
			for _, other := range []seal.Owner{{ClusterID: "cluster2", NodeID: "node1"}, {ClusterID: "cluster1", NodeID: "node2"}, who.Owner()} {
				if _, _, err := read(path, seal.NewKey(other)); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), path) {
					t.Errorf("read as %+v: %v", other, err)
				}
			}
		})
	}
}

// FuzzRead overwrites parts of a valid raft log file and truncates the file. Reading must either reject the
// file as damaged or return a complete log. Modified meta pages get a matching checksum, so they can also
// point to an earlier state of the database, which no integrity check can detect.
func FuzzRead(f *testing.F) {
	dir := f.TempDir()
	path := filepath.Join(dir, "raft.db")
	log := entries(1, 40, 600)
	write(f, path, log, stable{"CurrentTerm": []byte("9")})
	healthy, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	size := os.Getpagesize()
	f.Add(uint32(0), []byte{}, uint32(0))
	f.Add(uint32(0), []byte{}, uint32(size))
	for page := range len(healthy) / size {
		// This seed corrupts the page's type and its number of keys.
		f.Add(uint32(page*size+8), []byte{flagLeaf, 0, 1, 0}, uint32(0))
		f.Add(uint32(page*size+12), []byte{1}, uint32(0))                        // This seed corrupts the page's overflow count.
		f.Add(uint32(page*size+pageHeader), []byte{0, 0, 0, 0, 255}, uint32(16)) // This seed corrupts the page's first key.
	}
	for meta := range 2 {
		for field := range 7 {
			f.Add(uint32(meta*size+pageHeader+8*field), []byte{3}, uint32(0))
		}
	}
	victim := filepath.Join(dir, "victim.db")
	f.Fuzz(func(t *testing.T, at uint32, patch []byte, cut uint32) {
		b := bytes.Clone(healthy)
		copy(b[min(int(at), len(b)):], patch)
		for meta := range 2 {
			body := b[meta*size+pageHeader:]
			sum := fnv.New64a()
			sum.Write(body[:56])
			binary.NativeEndian.PutUint64(body[56:], sum.Sum64())
		}
		b = b[:len(b)-min(int(cut), len(b))]
		if err := os.WriteFile(victim, b, 0o600); err != nil {
			t.Fatal(err)
		}
		got, _, err := read(victim, who)
		if err != nil {
			var d *DamagedError
			if !errors.As(err, &d) && !errdefs.IsFailedPrecondition(err) {
				t.Fatalf("refused with %v", err)
			}
			return
		}
		if len(got) != len(log) && len(got) != len(log)-10 || !slices.EqualFunc(log[:len(got)], got, same) {
			t.Fatalf("%d entries came out of %d, or others", len(got), len(log))
		}
	})
}

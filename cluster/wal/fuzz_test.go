package wal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
)

// FuzzOpen overwrites parts of a valid log file and truncates it. Open must either fail with an error that
// names the file, or return a complete, correct and writable log.
func FuzzOpen(f *testing.F) {
	dir := fastDir(f)
	path := filepath.Join(dir, "raft.wal")
	s := newStore(f, path)
	if err := errors.Join(s.StoreLogs(entries(rand.New(rand.NewPCG(1, 1)), 1, 40, 600)), s.SetUint64([]byte(termKey), 9)); err != nil {
		f.Fatal(err)
	}
	log, values, err := stored(s)
	if err != nil {
		f.Fatal(err)
	}
	mustClose(f, s)
	healthy, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	end := uint32(len(bytes.TrimRight(healthy, "\x00")))
	f.Add(uint32(0), []byte{}, uint32(0))
	f.Add(uint32(8), []byte{255}, uint32(0))
	f.Add(uint32(markAt), bytes.Repeat([]byte{0}, 16), uint32(0))
	f.Add(uint32(headerSize), []byte{255, 255}, uint32(0))
	f.Add(end+7, []byte{1}, uint32(0))
	f.Add(uint32(0), []byte{}, uint32(step-headerSize-100))
	victim := filepath.Join(dir, "victim")
	f.Fuzz(func(t *testing.T, at uint32, patch []byte, cut uint32) {
		b := bytes.Clone(healthy)
		copy(b[min(int(at), len(b)):], patch)
		b = b[:len(b)-min(int(cut), len(b))]
		if err := os.WriteFile(victim, b, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Open(victim, who, nil)
		if err != nil {
			var d *DamagedError
			if !errors.As(err, &d) && !errdefs.IsFailedPrecondition(err) {
				t.Fatalf("refused with %v", err)
			}
			return
		}
		if err := sameAndWritable(s, victim, log, values); err != nil {
			t.Fatalf("opened, but %v", err)
		}
	})
}

func FuzzRecord(f *testing.F) {
	f.Add(appendEntry(appendRange(nil, indexes{3, 9}), &raft.Log{Index: 4, Data: []byte("data"), Extensions: []byte("more")}))
	f.Add([]byte{changeStable, 0, 0, 0, 2, '{', '}'})
	f.Fuzz(func(t *testing.T, record []byte) {
		c := &content{}
		if err := c.apply(record, frame{at: headerSize}); err == nil && c.entries.last > 0 && len(c.frames) != 1 {
			t.Fatalf("%+v", c)
		}
	})
}

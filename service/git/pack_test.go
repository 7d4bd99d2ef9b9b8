package git

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
)

// packEntry encodes a git object as a packfile entry. For a delta, base is the hash of the base object.
func packEntry(kind plumbing.ObjectType, base []byte, data string) []byte {
	entry := []byte{0x80 | byte(kind)<<4 | byte(len(data)&15)}
	entry = binary.AppendUvarint(entry, uint64(len(data)>>4))
	out := bytes.NewBuffer(append(entry, base...))
	w := zlib.NewWriter(out)
	_, _ = io.WriteString(w, data) // Writing to a bytes.Buffer never fails.
	_ = w.Close()
	return out.Bytes()
}

func packOf(entries ...[]byte) []byte {
	pack := binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(len(entries)))
	pack = append(pack, bytes.Join(entries, nil)...)
	sum := sha1.Sum(pack)
	return append(pack, sum[:]...)
}

func hashOf(kind plumbing.ObjectType, data string) []byte {
	hash := plumbing.ComputeHash(kind, []byte(data))
	return hash[:]
}

func deltaOf(base, delta string) []byte {
	return packEntry(plumbing.REFDeltaObject, hashOf(plumbing.BlobObject, base), delta)
}

func emptyStore(t *testing.T) *store {
	t.Helper()
	s, err := newStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestDeltasBeforeTheirBases(t *testing.T) {
	s := emptyStore(t)
	pack := packOf(
		deltaOf("4501!89", "\x07\x03\x91\x04\x03"),
		deltaOf("0123456789", "\x0a\x07\x91\x04\x02\x90\x02\x01!\x91\x08\x02"),
		packEntry(plumbing.BlobObject, nil, "0123456789"),
	)
	if err := s.unpack(bytes.NewReader(pack)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"4501!89", "!89"} {
		got, err := readObject(s, plumbing.BlobObject, plumbing.Hash(hashOf(plumbing.BlobObject, want)))
		if string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestMalformedPacks(t *testing.T) {
	base := packEntry(plumbing.BlobObject, nil, "0123")
	whole := packOf(base)
	for name, c := range map[string]struct {
		pack []byte
		want string
	}{
		"wrong size of the base": {packOf(base, deltaOf("0123", "\x05\x01\x01x")), "malformed delta"},
		"copy beyond the base":   {packOf(base, deltaOf("0123", "\x04\x03\x91\x02\x03")), "malformed delta"},
		"result too short":       {packOf(base, deltaOf("0123", "\x04\x03\x01x")), "malformed delta"},
		"result too long":        {packOf(base, deltaOf("0123", "\x04\x01\x01x\x01y")), "malformed delta"},
		"reserved instruction":   {packOf(base, deltaOf("0123", "\x04\x01\x00\x01x")), "malformed delta"},
		"huge result":            {packOf(base, deltaOf("0123", "\x04\xff\xff\xff\xff\x7f")), "the commit is too large"},
		"missing base":           {packOf(deltaOf("0123", "\x04\x01\x01x")), "without its base"},
		"wrong checksum":         {append(bytes.Clone(whole[:len(whole)-4]), "oops"...), "checksum"},
		"cut off":                {whole[:len(whole)-4], "EOF"},
	} {
		err := emptyStore(t).unpack(bytes.NewReader(c.pack))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// TestEveryObjectIsVerified corrupts the last byte of each git object between download and checkout, and
// checks that the corruption is detected.
func TestEveryObjectIsVerified(t *testing.T) {
	blobs := []string{"small", strings.Repeat("large", 2000), "target", lfsPointer + strings.Repeat("x", 5000)}
	var tree string
	var entries [][]byte
	for i, head := range []string{"100644 a", "100755 b", "120000 c", "100644 d"} {
		tree += head + "\x00" + string(hashOf(plumbing.BlobObject, blobs[i]))
		entries = append(entries, packEntry(plumbing.BlobObject, nil, blobs[i]))
	}
	commit := "tree " + plumbing.Hash(hashOf(plumbing.TreeObject, tree)).String() + "\n\nsubject"
	entries = append(entries, packEntry(plumbing.TreeObject, nil, tree), packEntry(plumbing.CommitObject, nil, commit))
	s := emptyStore(t)
	if err := s.unpack(bytes.NewReader(packOf(entries...))); err != nil {
		t.Fatal(err)
	}
	flip := func(o object) {
		last := make([]byte, 1)
		if _, err := s.file.ReadAt(last, o.offset+o.size-1); err != nil {
			t.Fatal(err)
		}
		last[0] ^= 1
		if _, err := s.file.WriteAt(last, o.offset+o.size-1); err != nil {
			t.Fatal(err)
		}
	}
	head := plumbing.Hash(hashOf(plumbing.CommitObject, commit))
	for hash, o := range s.objects {
		flip(o)
		_, err := checkOut(s, head, t.TempDir())
		if err == nil || !strings.Contains(err.Error(), hash.String()+" is damaged") {
			t.Errorf("%s of %d bytes: got %v", o.kind, o.size, err)
		}
		flip(o)
	}
	if _, err := checkOut(s, head, t.TempDir()); err != nil {
		t.Error(err)
	}
}

func TestLargeFilesStayOutOfMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("commits and fetches 32 MiB")
	}
	r, f := overHTTP(t)
	large := strings.Repeat("0123456789abcde\n", 1<<20)
	r.Commit("first", "large", large, "similar", large+"more")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, dir := fetched(t, f)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(len(large))/2 {
		t.Errorf("allocated %d bytes for files of %d bytes", allocated, len(large))
	}
	if info, err := os.Stat(filepath.Join(dir, "similar")); err != nil || info.Size() != int64(len(large)+4) {
		t.Errorf("got %v, %v", info, err)
	}
}

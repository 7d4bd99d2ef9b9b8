package content

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func eachEncoding(t *testing.T, test func(t *testing.T, s *Store)) {
	encodings := map[string]Encoding{"plain": nil, "compressed": Compressed(), "sealed": Sealed(seal.NewKey(seal.Owner{}))}
	for name, encoding := range encodings {
		t.Run(name, func(t *testing.T) { test(t, New(filepath.Join(t.TempDir(), "store"), Options{Encoding: encoding})) })
	}
}

func randomData(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(data)
	return data
}

func put(t *testing.T, s *Store, scope string, data []byte) api.Blob {
	t.Helper()
	blob := api.BlobOf(data)
	if err := s.Put(scope, blob, bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	return blob
}

func TestBlobsComeBackOnlyInTheirScope(t *testing.T) {
	eachEncoding(t, func(t *testing.T, s *Store) {
		for _, size := range []int{0, 1, chunkSize - 1, chunkSize, chunkSize + 1, 3 * chunkSize} {
			data := randomData(size)
			blob := put(t, s, "shop", data)
			var got bytes.Buffer
			if err := s.Copy(&got, "shop", blob); err != nil || !bytes.Equal(got.Bytes(), data) || !s.Has("shop", blob) {
				t.Errorf("%d bytes: got %d bytes, %v", size, got.Len(), err)
			}
			if _, err := s.Open("blog", blob); !errdefs.IsNotFound(err) || s.Has("blog", blob) {
				t.Errorf("%d bytes in another scope: %v", size, err)
			}
		}
	})
}

func TestWrongDataLeavesNothingBehind(t *testing.T) {
	eachEncoding(t, func(t *testing.T, s *Store) {
		blob := api.BlobOf([]byte("right"))
		for data, want := range map[string]error{"wrong": ErrDamaged, "rig": io.ErrUnexpectedEOF} {
			if err := s.Put("shop", blob, strings.NewReader(data)); !errors.Is(err, want) {
				t.Errorf("%q: got %v, want %v", data, err, want)
			}
		}
		if err := s.Put("shop", api.Blob{Digest: "sha256:../../x"}, strings.NewReader("")); !errdefs.IsInvalidArgument(err) {
			t.Errorf("a path as the digest: %v", err)
		}
		if left, _ := os.ReadDir(s.ScopeDir("shop")); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	})
}

func TestDamagedBlobIsReportedAndRemoved(t *testing.T) {
	damages := map[string]func(raw []byte) []byte{
		"changed": func(raw []byte) []byte {
			raw[len(raw)/2] ^= 1
			return raw
		},
		"cut at a chunk": func(raw []byte) []byte { return raw[:chunkSize+seal.Overhead] },
		"empty":          func([]byte) []byte { return nil },
	}
	eachEncoding(t, func(t *testing.T, s *Store) {
		for name, damage := range damages {
			blob := put(t, s, "shop", randomData(2*chunkSize))
			path := s.Path("shop", blob.Digest)
			raw, err := os.ReadFile(path)
			if err := errors.Join(err, os.WriteFile(path, damage(raw), 0o600)); err != nil {
				t.Fatal(err)
			}
			r, err := s.Open("shop", blob)
			if err != nil {
				t.Fatal(err)
			}
			// The reader stops at the blob's size, and never asks for the end of the stream.
			_, err = io.ReadFull(r, make([]byte, blob.Size))
			if !errors.Is(err, ErrDamaged) || s.Has("shop", blob) {
				t.Errorf("%s: %v; still there: %v", name, err, s.Has("shop", blob))
			}
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestSealedStoreRevealsNeitherDataNorDigests(t *testing.T) {
	dir := t.TempDir()
	blob := put(t, New(dir, Options{Encoding: Sealed(seal.NewKey(seal.Owner{}))}), "shop", []byte("password=hunter2"))
	files := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		files++
		raw, err := os.ReadFile(path)
		for _, secret := range []string{"hunter2", "shop", blob.Digest[len("sha256:"):]} {
			if strings.Contains(path[len(dir):]+string(raw), secret) {
				t.Errorf("%s reveals %s", path, secret)
			}
		}
		return err
	})
	if err != nil || files != 1 {
		t.Fatalf("%d files, %v", files, err)
	}
}

func TestCollectKeepsUsedAndRecentBlobs(t *testing.T) {
	eachEncoding(t, func(t *testing.T, s *Store) {
		used, touched, old := put(t, s, "shop", []byte("used")), put(t, s, "shop", []byte("touched")), put(t, s, "shop", []byte("old"))
		put(t, s, "blog", []byte("used"))
		yesterday := time.Now().Add(-24 * time.Hour)
		paths, _ := filepath.Glob(filepath.Join(s.dir, "*", "*"))
		for _, path := range paths {
			if err := os.Chtimes(path, yesterday, yesterday); err != nil {
				t.Fatal(err)
			}
		}
		absent := api.BlobOf([]byte("absent"))
		if missing := s.Touch("shop", []api.Blob{touched, absent, absent}); len(missing) != 1 || missing[0] != absent {
			t.Errorf("missing: %v", missing)
		}
		if err := s.Collect([]api.Content{{Stack: "shop", Blobs: []api.Blob{used}}}, time.Now().Add(-time.Hour)); err != nil {
			t.Fatal(err)
		}
		if !s.Has("shop", used) || !s.Has("shop", touched) || s.Has("shop", old) || s.Has("blog", used) {
			t.Errorf("used %v, touched %v, old %v, other scope %v",
				s.Has("shop", used), s.Has("shop", touched), s.Has("shop", old), s.Has("blog", used))
		}
		if err := s.Collect(nil, time.Now().Add(time.Hour)); err != nil || !s.IsEmpty() {
			t.Errorf("not empty at the end: %v", err)
		}
	})
}

func TestStoreLeavesTheReserveFree(t *testing.T) {
	s := New(filepath.Join(t.TempDir(), "not", "yet"), Options{Reserve: func(diskSize uint64) uint64 { return diskSize }})
	_, _, measured := s.measure()
	testenv.Need(t, testenv.Variant("a system that can measure disks", measured))
	if err := s.Put("shop", api.BlobOf([]byte("x")), strings.NewReader("x")); !errdefs.IsResourceExhausted(err) || !s.IsEmpty() {
		t.Errorf("got %v", err)
	}
}

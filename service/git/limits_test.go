package git

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
)

// repeatedEntries returns a git tree object with count entries that all have the same mode and object hash.
func repeatedEntries(count int, mode, hash string) string {
	var tree strings.Builder
	for i := range count {
		fmt.Fprintf(&tree, "%s %d\x00%s", mode, i, hash)
	}
	return tree.String()
}

func TestLimitsAreCheckedBeforeWriting(t *testing.T) {
	if testing.Short() {
		t.Skip("walks trees of 200,000 files")
	}
	s := emptyStore(t)
	add := func(kind plumbing.ObjectType, data string) string {
		if err := s.unpack(bytes.NewReader(packOf(packEntry(kind, nil, data)))); err != nil {
			t.Fatal(err)
		}
		return string(hashOf(kind, data))
	}
	folder := func(count int, mode, hash string) string {
		return add(plumbing.TreeObject, repeatedEntries(count, mode, hash))
	}
	empty, megabyte := add(plumbing.BlobObject, ""), add(plumbing.BlobObject, strings.Repeat("x", 1<<20))
	doubled, deep := folder(1, "100644", empty), folder(1, "100644", empty)
	for range 100 {
		doubled = folder(2, "40000", doubled)
		deep = add(plumbing.TreeObject, "40000 "+strings.Repeat("d", 50)+"\x00"+deep)
	}
	padded := folder(1, strings.Repeat("0", 1<<20)+"100644", empty)
	mostFiles := repeatedEntries(200, "40000", folder(999, "100644", empty))

	for name, tree := range map[string]string{"files": add(plumbing.TreeObject, mostFiles), "bytes": folder(2048, "100644", megabyte)} {
		if err := checkLimits(s, plumbing.Hash([]byte(tree))); err != nil {
			t.Errorf("exactly the limit of %s: %v", name, err)
		}
	}
	for name, c := range map[string]struct{ tree, want string }{
		"one file too many":    {add(plumbing.TreeObject, mostFiles+"100644 last\x00"+empty), "200000 files"},
		"one MiB too much":     {folder(2049, "100644", megabyte), "2 GiB"},
		"2^100 files":          {doubled, "200000 files"},
		"repeated large trees": {folder(1000, "40000", padded), "the commit is too large"},
		"long path":            {deep, "folder path in the commit is longer than the limit of 4096 bytes"},
		"long name":            {add(plumbing.TreeObject, "100644 "+strings.Repeat("n", 256)+"\x00"+empty), "can have at most 255 bytes"},
		"long symlink":         {folder(1, "120000", megabyte), "the limit is 4095"},
	} {
		commit := add(plumbing.CommitObject, "tree "+hex.EncodeToString([]byte(c.tree))+"\n\nsubject")
		dir := filepath.Join(t.TempDir(), "files")
		subject, err := checkOut(s, plumbing.Hash([]byte(commit)), dir)
		if !errors.As(err, new(commitError)) || !strings.Contains(err.Error(), c.want) || subject != "subject" {
			t.Errorf("%s: got %q, %v; want %q", name, subject, err, c.want)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the folder for the files was created: %v", name, err)
		}
	}
}

func TestPathsOfLinkedContentAreLimited(t *testing.T) {
	s := emptyStore(t)
	add := func(kind plumbing.ObjectType, data string) string {
		if err := s.unpack(bytes.NewReader(packOf(packEntry(kind, nil, data)))); err != nil {
			t.Fatal(err)
		}
		return string(hashOf(kind, data))
	}
	pointer := add(plumbing.BlobObject, pointerTo("text", 4))
	for _, mode := range []string{"100644", "160000"} {
		// The paths of this commit have about 11 MiB, so the limit allows them once.
		tree := add(plumbing.TreeObject, repeatedEntries(3000, mode, pointer))
		for range 15 {
			tree = add(plumbing.TreeObject, "40000 "+strings.Repeat("d", maxName)+"\x00"+tree)
		}
		commit := plumbing.Hash([]byte(add(plumbing.CommitObject, "tree "+hex.EncodeToString([]byte(tree))+"\n\nsubject")))
		lf := &linkFetcher{}
		if _, err := lf.inspect(s, commit, ""); err != nil {
			t.Errorf("mode %s: %v", mode, err)
		}
		if _, err := lf.inspect(s, commit, "again/"); !errors.Is(err, errTooManyPaths) {
			t.Errorf("mode %s, as a submodule: got %v, want %v", mode, err, errTooManyPaths)
		}
	}
}

package mirror

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func (p *pair) receiveOnly() {
	p.t.Helper()
	answer := bytes.NewReader(p.answer(SendOptions{}))
	_, err := p.Receive(context.Background(), answer)
	must(p.t, err)
}

func (p *pair) hasSizes(wantNow, wantNext Size) {
	p.t.Helper()
	if now, next := p.Sizes(); now != wantNow || next != wantNext {
		p.t.Fatal(fmt.Sprintf("sizes are %v and %v, want %v and %v", now, next, wantNow, wantNext))
	}
}

func TestSizesBeforeCommit(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	p.write("d/db", []byte("12345"))
	full := Size{Files: 2, Bytes: 5}
	p.receiveOnly()
	p.hasSizes(Size{}, full)
	must(t, p.Commit("1"))
	p.hasSizes(full, full)
	want := treetest.Describe(t, p.src)

	must(t, os.RemoveAll(p.src+"/d"))
	for range 2 {
		p.receiveOnly()
		p.hasSizes(full, Size{})
		p.has("1", want)
	}
	p.reopen()
	p.hasSizes(full, full)
	p.has("1", want)
	p.sync("2")
	p.hasSizes(Size{}, Size{})
}

// A replica that was modified has no version, but it may be the last copy of the data.
func TestReplicaWithoutVersionKeepsFilesUntilCommit(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	p.write("db", []byte("12345"))
	p.sync("1")
	must(t, os.WriteFile(p.data+"/stray", nil, 0o600), os.Remove(p.src+"/db"))
	for range 2 {
		p.receiveOnly()
		p.hasSizes(Size{Files: 2, Bytes: 5}, Size{})
		if data, err := os.ReadFile(p.data + "/db"); string(data) != "12345" {
			t.Fatalf("before Commit, the file has %q: %v", data, err)
		}
	}
	must(t, p.Commit("2"))
	p.has("2", treetest.Describe(t, p.src))
}

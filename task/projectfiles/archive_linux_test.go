package projectfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

// downloaded returns an archive that the node has got from a manager, in two blobs.
func (n node) downloaded(data []byte) *api.Content {
	n.t.Helper()
	manager := content.New(n.t.TempDir(), content.Options{})
	c := &api.Content{Stack: "shop"}
	for _, part := range [][]byte{data[:10], data[10:]} {
		c.Blobs = append(c.Blobs, api.BlobOf(part))
		check(n.t, manager.Put(c.Stack, api.BlobOf(part), bytes.NewReader(part)))
	}
	open := func(_ context.Context, c api.Content) (io.ReadCloser, error) {
		var stream bytes.Buffer
		return io.NopCloser(&stream), manager.Send(&stream, c)
	}
	check(n.t, n.Download(n.t.Context(), *c, []content.Source{{Open: open}}))
	return c
}

// Tasks whose files are in secrets must share their copy with tasks that start after the move to the content store.
func TestCopyKeepsItsNameInTheContentStore(t *testing.T) {
	n := newNode(t)
	data := archive(t, dir("root"), file("root/a.conf", "a"))[0]
	made := n.prepare(Request{Archive: []Part{{Content: n.downloaded(data)}}})
	n.has(made.Path, "a.conf=a")
	released := fmt.Sprintf("%.12x", sha256.Sum256(append([]byte("{0 0}\n"), data...)))
	if inline := n.prepare(Request{Archive: []Part{{Data: data}}}); inline.Path != made.Path || filepath.Base(made.Path) != released {
		t.Errorf("the copies are %s and %s, and the recorded name is %s", inline.Path, made.Path, released)
	}
}

func TestDamagedDownloadIsNotAnInvalidArchive(t *testing.T) {
	n := newNode(t)
	data := archive(t, dir("root"), file("root/a.conf", "a"))[0]
	c := n.downloaded(data)
	r := Request{Folder: "first", Archive: []Part{{Content: c}}}
	n.prepare(r) // The store now knows the version, so the damage shows only while it unpacks.
	check(t, os.WriteFile(n.blobs.Path(localContent(*c).Stack, c.Blobs[1].Digest), make([]byte, c.Blobs[1].Size), 0o600))
	r.Folder = "second"
	_, release, err := n.Prepare(r)
	release()
	if !errors.Is(err, content.ErrDamaged) || errors.Is(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
	n.downloaded(data)
	n.has(n.prepare(r).Path, "a.conf=a")
}

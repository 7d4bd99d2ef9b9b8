package volume

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/filecopy"
)

func TestImportIsAllOrNothing(t *testing.T) {
	a, e := newAgent(t)
	archive := func(text string) io.Reader {
		e.put("source", text)
		var out bytes.Buffer
		if err := filecopy.Pack(&out, e.data("source"), api.ProjectArchiveRoot, filecopy.Options{KeepOwner: true}); err != nil {
			t.Fatal(err)
		}
		return &out
	}
	db, lost := api.JobVolume{Name: "db"}, errors.New("connection lost")
	if err := a.Import(t.Context(), db, io.MultiReader(archive("torn"), iotest.ErrReader(lost))); !errors.Is(err, lost) {
		t.Fatalf("an interrupted import returns %v", err)
	}
	if left, _ := os.ReadDir(filepath.Dir(e.data("db"))); len(left) > 0 {
		t.Errorf("an interrupted import leaves %v", left)
	}
	if err := a.Import(t.Context(), db, archive("rows")); err != nil {
		t.Fatal(err)
	}
	if err := a.Import(t.Context(), db, archive("other")); err == nil || e.text("db") != "rows" {
		t.Errorf("after a second import, the volume has %q: %v", e.text("db"), err)
	}
}

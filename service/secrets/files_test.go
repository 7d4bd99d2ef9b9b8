package secrets_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

func secretSpec(name string, data []byte) swarm.SecretSpec {
	return swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}, Data: data}
}

// TestSizeOfFiles checks that Swarm's size limits for secrets and configs apply, even though the largest
// allowed files do not fit into one raft entry.
func TestSizeOfFiles(t *testing.T) {
	w := controltest.New(t)
	large := bytes.Repeat([]byte("0123456789"), 100<<10)
	for size, good := range map[int]bool{0: false, 1: true, 200 << 10: true, 500<<10 - 1: true, 500 << 10: false} {
		id, err := secrets.CreateSecret(t.Context(), w.Control, secretSpec("s", large[:size]))
		if (err == nil) != good {
			t.Fatalf("secret of %d bytes: %v", size, err)
		}
		if !good {
			continue
		}
		f, _ := w.View().Secrets.Get(id)
		if got := secrets.FileData(w.View(), f); !bytes.Equal(got, large[:size]) {
			t.Fatalf("secret of %d bytes came back as %d", size, len(got))
		}
		if err := secrets.Remove(t.Context(), w.Control, api.KindSecret, "s"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := secrets.CreateConfig(t.Context(), w.Control, controltest.Config("c", large[:1000<<10-1])); err != nil {
		t.Fatal(err)
	}
	if _, err := secrets.CreateConfig(t.Context(), w.Control, controltest.Config("d", large[:1000<<10])); err == nil {
		t.Fatal("a config that is too large was taken")
	}
	got, err := secrets.GetConfig(w.Control, "c")
	if err != nil || !bytes.Equal(got.Spec.Data, large[:1000<<10-1]) {
		t.Fatalf("config: %d bytes, %v", len(got.Spec.Data), err)
	}
	if err := secrets.Remove(t.Context(), w.Control, api.KindConfig, "c"); err != nil {
		t.Fatal(err)
	}
	if n := w.View().Chunks.Len(); n != 0 {
		t.Fatalf("%d pieces are left of files that are gone", n)
	}
}

// TestHalfWrittenFile checks that the partial data of a secret or config that could not be stored is removed,
// either immediately or by CollectFiles.
func TestHalfWrittenFile(t *testing.T) {
	w := controltest.New(t)
	f := serviceapi.NewFile(api.KindConfig, controltest.Config("c", nil))
	taken := errors.New("taken")
	if err := secrets.PutFile(t.Context(), w.Control, f, make([]byte, 3*api.ChunkSize), func(*store.Tx) error { return taken }); !errors.Is(err, taken) {
		t.Fatal(err)
	}
	if n := w.View().Chunks.Len(); n != 0 {
		t.Fatalf("%d pieces are left", n)
	}
	w.Put(&api.Chunk{Meta: api.Meta{ID: "orphan"}, FileID: "nobody", Data: secret.NewBytes([]byte("x"))})
	if wait, err := secrets.CollectOnce(t.Context(), w.Control); err != nil || wait <= 0 || w.View().Chunks.Len() != 1 {
		t.Fatalf("a piece that is young may still get its file: wait %s, %v", wait, err)
	}
	w.Now = func() time.Time { return time.Now().Add(secrets.OrphanAge + time.Second) }
	if wait, err := secrets.CollectOnce(t.Context(), w.Control); err != nil || wait != 0 || w.View().Chunks.Len() != 0 {
		t.Fatalf("an orphan stayed: wait %s, %v", wait, err)
	}
}

func TestFileNames(t *testing.T) {
	w := controltest.New(t)
	for name, good := range map[string]bool{
		"a": true, "A-b_c.d": true, strings.Repeat("x", 64): true, "": false, "-a": false, "a-": false, "a b": false,
		"a@1": false, strings.Repeat("x", 65): false, "ä": false,
	} {
		if _, err := secrets.CreateConfig(t.Context(), w.Control, controltest.Config(name, []byte("x"))); (err == nil) != good {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestFileLabels(t *testing.T) {
	w := controltest.New(t)
	if _, err := secrets.CreateSecret(t.Context(), w.Control, secretSpec("s", []byte("x"))); err != nil {
		t.Fatal(err)
	}
	update := func(change func(s *swarm.ConfigSpec)) error {
		s, err := secrets.GetSecret(w.Control, "s")
		if err != nil {
			t.Fatal(err)
		}
		spec := serviceapi.SecretSpec(s.Spec)
		change(&spec)
		return secrets.Update(t.Context(), w.Control, api.KindSecret, s.ID, s.Version.Index, spec)
	}
	if err := update(func(s *swarm.ConfigSpec) { s.Name = "other" }); err == nil || err.Error() != "only updates to Labels are allowed" {
		t.Errorf("another name: %v", err)
	}
	if err := update(func(s *swarm.ConfigSpec) { s.Data, s.Labels = []byte("x"), map[string]string{"a": "b"} }); err != nil {
		t.Fatal(err)
	}
	found, err := secrets.Secrets(w.Control, filters.NewArgs(filters.Arg("label", "a=b")), false)
	if err != nil || len(found) != 1 || found[0].Spec.Data != nil || found[0].Shoal != nil {
		t.Fatalf("%+v, %v", found, err)
	}
	for i, step := range []struct {
		change    func(*swarm.ConfigSpec)
		data      string
		templated bool
	}{
		{func(s *swarm.ConfigSpec) { s.Templating = &swarm.Driver{Name: "golang"} }, "x", true},
		{func(s *swarm.ConfigSpec) { s.Data = []byte("y") }, "y", true},
		{func(s *swarm.ConfigSpec) { s.Data, s.Templating = []byte("z"), nil }, "z", false},
	} {
		if err := update(step.change); err != nil {
			t.Fatal(err)
		}
		f, err := secrets.FindFile(w.View(), api.KindSecret, "s")
		if err != nil || f.Number != uint64(i+2) || string(secrets.FileData(w.View(), f)) != step.data || (f.Spec.Templating != nil) != step.templated || f.Spec.Labels["a"] != "b" {
			t.Errorf("step %d: %+v, %v", i, f, err)
		}
	}
}

func TestTendFilesEnds(t *testing.T) {
	w := controltest.New(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := secrets.CollectFiles(ctx, w.Control); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

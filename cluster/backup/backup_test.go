package backup_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"header": new(backup.Header)})
}

// state returns a cluster state with the given number of tasks, and a tenth as many secrets.
func state(t testing.TB, tasks int) *store.View {
	t.Helper()
	s := store.New()
	put := func(from, to int, object func(i int) api.Object) {
		for ; from < to; from += 100 {
			err := s.Update(t.Context(), func(tx *store.Tx) error {
				for i := from; i < min(from+100, to); i++ {
					if err := tx.Put(object(i)); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	put(0, tasks, func(i int) api.Object {
		task := &api.Task{Meta: api.Meta{ID: fmt.Sprintf("task%021d", i)}, ServiceID: fmt.Sprintf("service%018d", i/10), NodeID: fmt.Sprintf("node%021d", i%100), Slot: i % 10}
		task.Status.Message = "started"
		return task
	})
	put(0, tasks/10, func(i int) api.Object {
		f := &api.File{Meta: api.Meta{ID: fmt.Sprintf("secret%019d", i)}, Of: api.KindSecret}
		f.Spec.Name = fmt.Sprint("secret-", i)
		return f
	})
	return s.View()
}

func saved(t testing.TB, v *store.View) []byte {
	t.Helper()
	var out bytes.Buffer
	h := backup.Header{Saved: time.Unix(1800000000, 0).UTC(), Version: "1.2.3", ClusterID: "c1", Manager: backup.Manager{NodeID: "m1"}}
	if err := backup.Write(&out, h, v); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func restore(file []byte) (tasks int, err error) {
	s := store.New()
	err = backup.Read(bytes.NewReader(file), func(h backup.Header, r io.Reader) error {
		if h.ClusterID != "c1" || h.Manager.NodeID != "m1" {
			return fmt.Errorf("header %+v", h)
		}
		return s.Restore(r)
	})
	return s.View().Tasks.Len(), err
}

func TestBackup(t *testing.T) {
	file := saved(t, state(t, 200))
	if tasks, err := restore(file); err != nil || tasks != 200 {
		t.Errorf("%d tasks, %v", tasks, err)
	}
	for _, n := range []int{5, 50, len(file) / 2, len(file) - 9, len(file) - 1} {
		if _, err := restore(file[:n]); err == nil {
			t.Errorf("cut after %d of %d bytes, and restored", n, len(file))
		}
	}
}

func TestNoBackup(t *testing.T) {
	packed := func(text string) string {
		var out bytes.Buffer
		z := gzip.NewWriter(&out)
		_, _ = io.WriteString(z, text)
		_ = z.Close()
		return out.String()
	}
	for text, want := range map[string]string{
		"":                                 "not a backup",
		"#!/bin/sh\nexit":                  "not a backup",
		packed(""):                         "not a backup",
		packed("{}"):                       "not a backup",
		packed("{}\n"):                     "not a backup",
		packed(strings.Repeat("x", 1<<20)): "not a backup",
		packed(`{"Format":2,"Version":"9.0","ClusterID":"c1"}` + "\n{}"): "saved by shoal 9.0 in format 2",
	} {
		if _, err := restore([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
}

// BenchmarkWrite saves a large cluster: 10,000 tasks and 1,000 secrets.
func BenchmarkWrite(b *testing.B) {
	v := state(b, 10000)
	b.ResetTimer()
	for range b.N {
		if err := backup.Write(io.Discard, backup.Header{ClusterID: "c1"}, v); err != nil {
			b.Fatal(err)
		}
	}
}

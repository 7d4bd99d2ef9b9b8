package logstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// rig is a Collector with a fake engine. A container is named SERVICE.SLOT, which is also its ID and its task's ID.
type rig struct {
	task.Executor
	t         testing.TB
	dir       string
	disk      api.FileSystem
	collector *Collector
	clock     time.Time
	stream    *bytes.Buffer // if not nil, the log is available only through the API
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, dir: t.TempDir(), disk: api.FileSystem{Size: 1 << 40, Free: 1 << 40}, clock: time.Now().Add(-time.Hour).UTC()}
	r.restart()
	return r
}

func (r *rig) restart() {
	r.collector = NewCollector(NewStore(filepath.Join(r.dir, "store"), func(string) (api.FileSystem, error) { return r.disk, nil }, zap.NewNop()), r)
	r.t.Cleanup(r.collector.rotations.close)
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) path(id string) string { return filepath.Join(r.dir, id, "json.log") }

func (r *rig) DescribeLog(_ context.Context, id string) (Container, error) {
	name, _, _ := strings.Cut(id, ".")
	c := Container{ID: id, TaskID: id, Name: id, Service: api.LoggedService{ID: name, Name: name}, Running: true, MaxFiles: 3}
	if r.stream == nil {
		c.LogPath = r.path(id)
	}
	return c, nil
}

func (r *rig) ContainerLog(context.Context, string, time.Time, bool) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(r.stream.Bytes())), nil
}

func (r *rig) Remove(_ context.Context, id string) error {
	return os.RemoveAll(filepath.Dir(r.path(id)))
}

// print makes a container write messages. All messages of one call have the same time.
func (r *rig) print(id string, messages ...string) {
	r.clock = r.clock.Add(time.Second)
	r.must(os.MkdirAll(filepath.Dir(r.path(id)), 0o700))
	f, err := os.OpenFile(r.path(id), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	r.must(err)
	defer f.Close()
	for _, text := range messages {
		r.must(json.NewEncoder(f).Encode(map[string]any{"log": text, "stream": "stdout", "time": r.clock}))
		if r.stream != nil {
			r.must(logstream.WriteEngine(r.stream, false, logstream.Stdout, fmt.Appendf(nil, "%s  %s", r.clock.Format(logstream.TimeLayout), text)))
		}
	}
	r.collector.saw(id, task.Running)
}

func (r *rig) rotate(id string) {
	_ = os.Rename(r.path(id)+".1", r.path(id)+".2")
	r.must(os.Rename(r.path(id), r.path(id)+".1"))
}

func (r *rig) remove(id string) { r.must(r.collector.Observe(r).Remove(r.t.Context(), id)) }

// read returns the selected text, by default of the service web, with "[gap]" for each gap.
func (r *rig) read(q api.LogQuery) (text string, index api.LogIndex) {
	r.t.Helper()
	if q.Services == nil && q.Tasks == nil {
		q.Services = []string{"web"}
	}
	q.Stdout = true
	for _, s := range r.collector.all() {
		_ = r.collector.collect(r.t.Context(), s) // Query would give up on a slow machine.
	}
	var answer, out bytes.Buffer
	r.must(r.collector.Query(r.t.Context(), q, &answer))
	records, err := logstream.ReadIndex(&answer, &index)
	r.must(err)
	for {
		record, err := logstream.ReadRecord(records)
		if errors.Is(err, io.EOF) {
			return out.String(), index
		}
		r.must(err)
		if record.Stream == logstream.Gap {
			record.Text = []byte("[gap]")
		}
		out.Write(record.Text)
	}
}

func (r *rig) expect(q api.LogQuery, want string) {
	r.t.Helper()
	if got, _ := r.read(q); got != want {
		r.t.Errorf("%+v: %.2000s", q, cmp.Diff(want, got))
	}
}

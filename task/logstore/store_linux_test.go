package logstore

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

var everything api.LogQuery

func TestQueries(t *testing.T) {
	r := newRig(t)
	r.print("web.1", "a1\n")
	r.print("web.2", "b2\n")
	second := r.clock
	r.read(everything)
	r.print("db.1", "c3\n")
	r.print("web.1", "a4\n", "a5\n")
	r.remove("web.1")
	r.expect(everything, "a1\nb2\na4\na5\n")
	r.expect(api.LogQuery{Services: []string{"web", "db"}, Since: second}, "b2\nc3\na4\na5\n")
	r.expect(api.LogQuery{Until: second, Tail: new(1)}, "b2\n")
	r.expect(api.LogQuery{Tail: new(0)}, "")
	r.expect(api.LogQuery{Tail: new(1)}, "a5\n")
	r.expect(api.LogQuery{Tail: new(1), PerTask: true}, "b2\na5\n")
	r.expect(api.LogQuery{Tail: new(2), Grep: "[124]$"}, "b2\na4\n")
	r.expect(api.LogQuery{Tasks: []string{"web.2"}, TaskServices: []string{"web"}}, "b2\n")
}

func TestTextIsUnchanged(t *testing.T) {
	r := newRig(t)
	long := strings.Repeat("<", 16<<10)
	messages := []string{`","stream":"stderr","time":"` + "\n", "\x1b[1m\"ä\\ \u2028\r\n", "tab\t\n", "\n", long, "end\n", "no break"}
	r.print("web.1", messages...)
	r.expect(everything, strings.Join(messages, ""))
	r.expect(api.LogQuery{Grep: "<end"}, long+"end\n")
}

// TestCrashAtAnyByte cuts the store's file, as a killed daemon or a power cut does.
func TestCrashAtAnyByte(t *testing.T) {
	for _, stream := range []*bytes.Buffer{nil, {}} {
		r := newRig(t)
		r.stream = stream
		r.print("web.1", "1\n", "1\n")
		r.read(everything)
		r.print("web.1", "2\n")
		r.read(everything)
		first := r.collector.store.snapshots()[0].segments[0]
		for size := first.size; size >= 0; size-- {
			for _, later := range r.collector.store.snapshots()[0].segments[1:] {
				r.must(os.Remove(later.path))
			}
			r.must(os.Truncate(first.path, size))
			r.collector.find("web.1").hold(nil)
			rotations := r.collector.rotations // The number of inotify instances is limited.
			r.restart()
			r.collector.rotations = rotations
			r.collector.saw("web.1", task.Running)
			r.expect(everything, "1\n1\n2\n")
		}
	}
}

func TestRotation(t *testing.T) {
	r := newRig(t)
	r.print("web.1", "1\n")
	r.read(everything)
	r.print("web.1", "2\n")
	r.collector.due.Take()
	<-r.collector.due.Ready
	r.rotate("web.1")
	r.print("web.1", "3\n")
	select {
	case <-r.collector.due.Ready:
	case <-time.After(time.Minute):
		t.Fatal("the rotation was not noticed")
	}

	old := r.path("web.1") + ".1"
	plain, err := os.ReadFile(old)
	r.must(err)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(plain)
	r.must(errors.Join(err, w.Close(), os.WriteFile(old+".gz", packed.Bytes(), 0o600), os.Remove(old)))
	r.expect(everything, "1\n2\n3\n")

	for _, text := range []string{"lost\n", "5\n", "6\n", "7\n"} {
		r.rotate("web.1")
		r.print("web.1", text)
	}
	r.expect(everything, "1\n2\n3\n[gap]5\n6\n7\n")
	r.expect(api.LogQuery{Tail: new(2)}, "6\n7\n")
}

func TestContainerRemovedByAUser(t *testing.T) {
	r := newRig(t)
	r.print("web.1")
	r.read(everything)
	r.print("web.1", "1\n")
	r.must(r.Remove(t.Context(), "web.1"))
	r.expect(everything, "1\n")
}

func TestFullDisk(t *testing.T) {
	r := newRig(t)
	r.print("web.1", "1\n")
	r.read(everything)
	r.disk.Free = 0
	r.print("web.1", "2\n")
	r.print("web.2", "lost\n")
	r.remove("web.2")
	if _, index := r.read(everything); !index.Tasks[0].Behind {
		t.Errorf("the index does not refer to the engine: %+v", index)
	}
	r.disk.Free = r.disk.Size
	r.expect(everything, "1\n2\n[gap]")
	r.collector.store.prune(time.Now().Add(defaultKeep + time.Hour))
	r.expect(api.LogQuery{Since: r.clock.Add(time.Second)}, "")
}

func TestDamageIsMarked(t *testing.T) {
	r := newRig(t)
	r.print("web.1", "first\n")
	r.read(everything)
	path := r.collector.store.snapshots()[0].segments[0].path
	raw, err := os.ReadFile(path)
	r.must(err)
	r.must(os.WriteFile(path, bytes.Replace(raw, []byte("first"), []byte("worst"), 1), 0o600))
	r.print("web.1", "second\n")
	r.expect(everything, "[gap]second\n")
}

func TestNoisyServiceLosesOnlyItsOwnLines(t *testing.T) {
	for _, limits := range []api.LogLimits{{Size: 1 << 20}, {Disk: 1}} {
		r := newRig(t)
		r.disk.Size = 100 << 20
		r.collector.store.setLimits(limits)
		r.restart()
		r.print("db.1", "quiet\n")
		r.remove("db.1")
		noise := make([]byte, 10_000)
		for range 300 {
			_, _ = rand.Read(noise)
			r.print("web.1", base64.StdEncoding.EncodeToString(noise)+"\n")
		}
		r.print("web.1", "newest\n")
		text, _ := r.read(everything)
		if !strings.HasPrefix(text, "[gap]") || !strings.HasSuffix(text, "newest\n") || len(text) > 1500_000 || len(text) < 500_000 {
			t.Errorf("%+v: %d bytes, starting with %.10q", limits, len(text), text)
		}
		r.expect(api.LogQuery{Services: []string{"db"}}, "quiet\n")
	}
}

func TestExpiry(t *testing.T) {
	r := newRig(t)
	r.print("web.1", "old\n")
	r.read(everything)
	r.collector.store.prune(time.Now().Add(defaultKeep - time.Hour))
	r.expect(everything, "old\n")
	r.collector.store.prune(time.Now().Add(defaultKeep + time.Hour))
	r.restart()
	r.print("web.1", "new\n")
	r.expect(everything, "[gap]new\n")
	r.collector.store.setLimits(api.LogLimits{Off: true})
	r.collector.store.prune(time.Now())
	r.expect(everything, "")
}

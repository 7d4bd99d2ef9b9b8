package projectfiles

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

var (
	confMount  = api.ProjectMount{Source: "./conf"}
	confFolder = api.ProjectFolder("shop", "", confMount)
	confVolume = api.ProjectFilesName("shop", confMount)
)

// version returns a request for a directory whose a.conf has the given content.
func (n node) version(content string) Request {
	return Request{Volume: confVolume, Parts: archive(n.t, dir("root"), file("root/a.conf", content))}
}

func (n node) arriving(content string) Copy {
	r := n.version(content)
	r.IsHome, r.Arriving = true, true
	return n.prepare(r)
}

// receive replaces the node's volume by a copy of another node's volume.
func (n node) receive(from node) {
	n.t.Helper()
	v, err := n.CreateVolume(confVolume, nil)
	check(n.t, err)
	check(n.t, os.RemoveAll(v.Dir))
	check(n.t, exec.Command("cp", "-a", from.dataOf(confVolume), v.Dir).Run())
}

func TestWritesAreReportedUntilTheVolumeIsRemoved(t *testing.T) {
	n := newNode(t)
	var reported []string
	reports := func(want ...string) {
		t.Helper()
		if !slices.Equal(reported, want) {
			t.Fatalf("reported %v, want %v", reported, want)
		}
	}
	made := n.start(n.prepare(n.version("1")))
	n.write(made, "a.conf", "1")
	check(t, os.Mkdir(filepath.Join(made.Path, "empty"), 0o700))
	n.ReportTo(func(folders []string) { reported = folders })
	reports()

	n.write(made, "rows", "50")
	n.Exited([]string{made.Path})
	reports(confFolder)
	for range 2 {
		check(t, n.Adopt(confFolder, confVolume))
	}
	n.collect(nil)
	reports(confFolder)
	n.has(filepath.Join(n.dataOf(confVolume), "current/conf")+"/", "a.conf=1 rows=50")
	if got := n.VolumeAt(made.Path); got != confVolume {
		t.Errorf("the container uses volume %q", got)
	}

	check(t, n.RemoveVolume(confVolume))
	reports()
	n.has(n.start(n.prepare(n.version("1"))).Path, "a.conf=1")
}

func TestWatchNoticesAWrite(t *testing.T) {
	n := newNode(t)
	made := n.start(n.prepare(n.version("1")))
	<-n.changed
	reports := make(chan []string, 100)
	n.ReportTo(func(folders []string) { reports <- folders })
	<-reports
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() { _ = n.Watch(ctx, false) })
	folders := <-reports
	n.write(made, "new/directory/rows", "50")
	for len(folders) == 0 {
		select {
		case folders = <-reports:
		case <-ctx.Done():
			t.Fatal("the write was not reported")
		}
	}
}

func TestFilesArriveAfterTheContainerWasCreated(t *testing.T) {
	from, to := newNode(t), newNode(t)
	first := from.start(from.prepare(from.version("1")))
	from.write(first, "rows", "50")
	from.write(first, "journal", "old")
	check(t, from.Adopt(confFolder, confVolume))
	second := from.start(from.prepare(from.version("2")))
	check(t, os.Remove(filepath.Join(second.Path, "journal")))

	to.start(to.prepare(to.version("1")))
	next := to.arriving("3")
	release, err := to.Activate([]string{next.Path})
	if release(); err == nil {
		t.Fatal("the container may start before its data has arrived")
	}
	to.receive(from)
	to.Store = New(to.dir) // The daemon restarts.
	to.collect(map[string]bool{next.Path: false})
	to.has(to.start(next).Path, "a.conf=3 rows=50")

	// A restore replaces the data on the same node.
	to.write(next, "rows", "0")
	restored := to.arriving("3")
	to.receive(from)
	to.start(restored)
	to.collect(map[string]bool{restored.Path: true})
	to.has(filepath.Join(to.dataOf(confVolume), filesDir), "a.conf=3 rows=50")
	to.collect(nil)
	if hasEntries(to.arrivals) {
		t.Error("arrivals remain without their containers")
	}
}

func TestRestoredCopyMustNotBeASymlink(t *testing.T) {
	from, to := newNode(t), newNode(t)
	made := from.start(from.prepare(from.version("1")))
	check(t, from.Adopt(confFolder, confVolume))
	check(t, os.RemoveAll(made.Path))
	check(t, os.Symlink(t.TempDir(), made.Path))
	next := to.arriving("1")
	to.receive(from)
	release, err := to.Activate([]string{next.Path})
	if release(); err == nil {
		t.Error("the container may mount the target of the symlink")
	}
}

func TestBarrierKeepsOutLateWrites(t *testing.T) {
	n := newNode(t)
	behindBarrier := func(content string) Copy {
		r := n.version(content)
		r.Barrier = "revision"
		return n.start(n.prepare(r))
	}
	old := n.start(n.prepare(n.version("1")))
	n.write(old, "a.conf", "before")
	next := behindBarrier("1")
	n.write(old, "late", "after")
	n.write(next, "rows", "50")
	n.collect(map[string]bool{next.Path: true})
	n.has(behindBarrier("2").Path, "a.conf=2 rows=50")
	n.has(filepath.Join(filepath.Dir(next.Path), conflictsDir), "a.conf=before late=after")
	n.has(n.start(n.prepare(n.version("2"))).Path, "a.conf=2 rows=50")
}

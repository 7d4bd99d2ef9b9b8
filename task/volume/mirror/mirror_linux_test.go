package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var must = treetest.Must

// pair is a source directory with its replica.
type pair struct {
	*Replica
	t         treetest.T
	src, data string
}

func newPair(t treetest.T, src, dir string) *pair {
	p := &pair{Replica: &Replica{dir: dir}, t: t, src: src, data: filepath.Join(dir, dataName)}
	p.reopen()
	return p
}

func (p *pair) reopen() {
	p.t.Helper()
	r, err := Open(p.dir)
	must(p.t, err)
	p.Replica = r
}

func (p *pair) write(name string, data []byte) {
	path := filepath.Join(p.src, name)
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644))
}

// answer starts a replication round, and returns the sender's response.
func (p *pair) answer(o SendOptions) []byte {
	p.t.Helper()
	var request, answer bytes.Buffer
	must(p.t, p.WriteIndex(context.Background(), &request, 0))
	_, err := Send(context.Background(), &answer, &request, p.src, o)
	must(p.t, err)
	return answer.Bytes()
}

func (p *pair) accept(answer []byte, version string) (Stats, error) {
	stats, err := p.Receive(context.Background(), bytes.NewReader(answer))
	if err != nil {
		return stats, err
	}
	return stats, p.Commit(version)
}

// sync runs a replication round, checks its result, and returns how much data was sent.
func (p *pair) sync(version string) int64 {
	p.t.Helper()
	stats, err := p.accept(p.answer(SendOptions{}), version)
	must(p.t, err)
	p.has(version, treetest.Describe(p.t, p.src))
	return stats.Sent
}

func (p *pair) has(version string, want []string) {
	p.t.Helper()
	if got := p.State().Version; got != version {
		p.t.Fatal(fmt.Sprintf("version %q, want %q", got, version))
	}
	must(p.t, p.Check(context.Background()))
	treetest.Same(p.t, p.data, want)
}

func pauseWith(before, after func()) tree.PauseFunc {
	return func(context.Context) (func() error, error) {
		before()
		return func() error { after(); return nil }, nil
	}
}

var errCrash = errors.New("crash")

// crashes runs f with a simulated crash before step n, and reports whether the crash happened.
func crashes(n int, f func(step func())) (crashed bool) {
	defer func() {
		if p := recover(); p != nil && p != errCrash {
			panic(p)
		} else {
			crashed = p != nil
		}
	}()
	f(func() {
		if n--; n < 0 {
			panic(errCrash)
		}
	})
	return false
}

// TestRandomRounds changes a tree before, during and after each capture, and sometimes
// crashes the receiver, or modifies its tree.
func TestRandomRounds(t *testing.T) {
	base := treetest.Tmpfs(t, "64m") // syncs cost nothing on tmpfs
	disk := t.TempDir()              // file stamps are trusted on a real disk
	rapid.Check(t, func(t *rapid.T) {
		must(t, os.RemoveAll(disk+"/src"), os.RemoveAll(base+"/copy"), os.Mkdir(disk+"/src", 0o755))
		p := newPair(t, disk+"/src", base+"/copy")
		trees := map[string][]string{}
		mutate := func() { treetest.Mutate(t, p.src) }
		for _, version := range []string{"1", "2", "3", "4"} {
			if mutate(); p.State().Version != "" && rapid.IntRange(0, 4).Draw(t, "modify") == 4 {
				treetest.Mutate(t, p.data)
			}
			answer := p.answer(SendOptions{SpoolDir: disk, Pause: pauseWith(func() { mutate(); trees[version] = treetest.Describe(t, p.src) }, mutate)})
			before := p.State().Version
			crashed := crashes(30-rapid.IntRange(0, 30).Draw(t, "crash"), func(step func()) {
				p.step = step
				_, err := p.accept(answer, version)
				must(t, err)
			})
			if p.reopen(); !crashed || p.State().Version != before {
				p.has(version, trees[version])
			} else if before != "" {
				p.has(before, trees[before])
			}
		}
		p.sync("last")
	})
}

func TestOnlyChangesTravel(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	data := treetest.Bytes(1, 100*blockSize)
	p.write("db", data)
	must(t, os.Truncate(p.src+"/db", 200*blockSize))
	expect := func(what string, want int) {
		t.Helper()
		if sent := p.sync(what); sent != int64(want) {
			t.Fatalf("%s: sent %d bytes, want %d", what, sent, want)
		}
	}
	expect("no holes", len(data))
	expect("nothing", 0)
	data[50*blockSize]++
	p.write("db", data)
	expect("one block", blockSize)
	p.write("new", data)
	must(t, os.Rename(p.src+"/new", p.src+"/db"))
	expect("another inode", 0)

	info, err := os.Stat(p.data + "/db")
	data[0]++
	must(t, err, os.WriteFile(p.data+"/db", data, 0), os.Chtimes(p.data+"/db", info.ModTime(), info.ModTime()))
	if err := p.Check(t.Context()); !errors.Is(err, ErrModified) {
		t.Fatalf("Check of a modified copy: %v", err)
	}
	expect("repair", blockSize)
}

func TestManyFiles(t *testing.T) {
	p := newPair(t, t.TempDir(), treetest.Tmpfs(t, "16m"))
	for _, version := range []string{"1", "2"} {
		for i := range 2*maxIndividualSyncs + 1 {
			p.write(fmt.Sprintf("%d/%d", i%7, i), []byte(version))
		}
		p.sync(version)
	}
}

func TestFirstCopyResumes(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	p.write("db", treetest.Bytes(1, 4*maxData))
	if _, err := p.accept(p.answer(SendOptions{})[:7*maxData/2], "1"); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatal(err)
	}
	p.reopen()
	if sent := p.sync("1"); sent != maxData+blockSize { // the last block of a file that grew is sent again
		t.Fatalf("sent %d bytes", sent)
	}
}

func TestCopyBecomesVolumeAndCopyAgain(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	p.write("d/db", treetest.Bytes(1, 3*blockSize))
	p.sync("1")
	volume := t.TempDir() + "/volume"
	must(t, os.Rename(p.data, volume))
	if p.reopen(); p.State() != (State{}) { // simulates a crash before Release
		t.Fatalf("%+v", p.State())
	}
	must(t, os.Rename(volume, p.data))
	_, err := Adopt(t.Context(), p.dir, "2")
	must(t, err)
	if p.reopen(); p.State() != (State{"2", 2, 3 * blockSize}) || p.sync("3") != 0 {
		t.Fatalf("%+v, or data was sent", p.State())
	}
}

func TestSenderErrorsArrive(t *testing.T) {
	p := newPair(t, "/no/such/volume", t.TempDir())
	for want, cut := range map[string]int{"/no/such/volume": 0, "read the index": 1} {
		var request, answer bytes.Buffer
		must(t, p.WriteIndex(t.Context(), &request, 0))
		request.Truncate(request.Len() - cut)
		_, sendErr := Send(t.Context(), &answer, &request, p.src, SendOptions{})
		if _, err := p.accept(answer.Bytes(), "1"); sendErr == nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("sender: %v; receiver: %v; want %q", sendErr, err, want)
		}
	}
}

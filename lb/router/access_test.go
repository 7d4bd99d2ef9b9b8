package router

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

func TestAccessLog(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("hello")))
	dir, ofWeb := filepath.Dir(e.log.dir), api.RequestQuery{Services: []string{"id-web"}}
	done, ended := make(chan struct{}), make(chan struct{})
	go func() { e.log.run(done, t.Errorf); close(ended) }()
	e.want(t, 200, "hello", "GET", "/a?b=c", "", "User-Agent: evil\"\u0085\u2028é", "Referer: http://r.test/")
	e.want(t, 200, "hello", "POST", "/2", "x")
	var got []Entry
	eventually(t, "both requests are in the log", func() bool {
		got = nil
		for entry, err := range ReadAccess(t.Context(), dir, AccessQuery{RequestQuery: ofWeb, Tail: -1}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, entry)
		}
		return len(got) == 2
	})
	g := got[0]
	if g.Client != "127.0.0.1" || g.Method != "GET" || g.Path != "/a?b=c" || g.Host != "web.test" || g.Status != 200 || g.Bytes != 5 || g.Seconds <= 0 ||
		!strings.HasPrefix(g.Task, "task-") || g.Route != "web" || g.Referer != "http://r.test/" || g.UserAgent != "evil\"\u0085\u2028é" || time.Since(g.Time) > time.Minute {
		t.Errorf("%+v", g)
	}
	g.Time = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	if got, want := g.Combined(), `127.0.0.1 - - [02/Jan/2026:03:04:05 +0000] "GET /a?b=c HTTP/1.1" 200 5 "http://r.test/" "evil\"\u0085\u2028é"`; got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}

	// Follow the access log from its last entry, across a rotation to a new file.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	seen := make(chan string, 100)
	go func() {
		for entry, err := range ReadAccess(ctx, dir, AccessQuery{RequestQuery: ofWeb, Tail: 1, Follow: true}) {
			if err != nil {
				seen <- err.Error()
				break
			}
			seen <- entry.Path
		}
		close(seen)
	}()
	if got := <-seen; got != "/2" {
		t.Errorf("the last entry is %s", got)
	}
	path := accessPath(e.log.dir, "id-web")
	full, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	// Grow the file to its size limit, as if it were full of other entries.
	if _, err := full.WriteAt([]byte("\n"), maxAccess); err != nil {
		t.Fatal(err)
	}
	_ = full.Close()
	for _, p := range []string{"/3", "/4"} {
		e.want(t, 200, "", "GET", p, "")
		if got := <-seen; got != p {
			t.Errorf("%s instead of %s", got, p)
		}
	}
	if _, err := os.Stat(path + oldSuffix); err != nil {
		t.Error(err)
	}
	cancel()
	for range seen {
		t.Error("an entry after the end")
	}
	close(done)
	<-ended
}

func TestAccessLogDropsEntriesWhileItsQueueIsFull(t *testing.T) {
	i := newIdentify(t)
	i.run()
	for _, added := range []int{accessQueue + 1, 1} {
		for range added {
			i.log.add(&i.x, time.Millisecond)
		}
		if got, want := len(i.log.take(nil)), min(added, accessQueue); got != want {
			t.Errorf("the queue has %d of %d entries, want %d", got, added, want)
		}
	}
}

// FuzzEntry checks that an access log entry stays on one line and decodes to the same values, whatever clients send.
func FuzzEntry(f *testing.F) {
	f.Add("a\n\"\\\x00\x1b[31m\xff\u2028")
	f.Fuzz(func(t *testing.T, s string) {
		e := Entry{Path: s, UserAgent: s}
		line := e.appendJSON(nil)
		var got Entry
		if err := json.Unmarshal(line, &got); err != nil {
			t.Fatal(err)
		}
		if got.Path != strings.ToValidUTF8(got.Path, "") || strings.ToValidUTF8(s, "") == s && got.Path != s {
			t.Errorf("%q became %q", s, got.Path)
		}
		for _, c := range string(line) + e.Combined() {
			if c < ' ' || c >= 0x7f && c < 0xa0 {
				t.Errorf("%q has a control character", line)
			}
		}
	})
}

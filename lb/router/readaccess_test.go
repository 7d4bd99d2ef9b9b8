package router

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestAccessFilters(t *testing.T) {
	dir, start := t.TempDir(), time.Now()
	second := func(n float64) time.Time { return start.Add(time.Duration(n * float64(time.Second))) }
	if err := os.Mkdir(filepath.Join(dir, accessDir), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, entries := range map[string][]Entry{
		"web.log.old": {{ID: "a", Time: second(1), Path: "/api/1", Status: 200, Seconds: 0.01, Task: "t1"}},
		"web.log": {
			{ID: "c", Time: second(3), Path: "http://web.test/api/2", Status: 502, Seconds: 0.02, Problem: "502: no task"},
			{ID: "d", Time: second(2), Path: "/report?" + strings.Repeat("x", 50<<10), Status: 200, Seconds: 2, Task: "t2"},
			{ID: "f", Time: second(0), Path: "/socket", Status: 101, Seconds: 6, Task: "t1"},
		},
		"blog.log": {
			{ID: "b", Time: second(2), Path: `/,"status":500,"id":"a"`, Status: 404, Seconds: 0.03},
			{ID: "e", Time: second(4), Path: "/", Status: 0, Seconds: 1},
		},
		"other.log": {{ID: "hidden", Time: second(1), Status: 500, Seconds: 9}},
	} {
		text := `{"time":"cut off by a crash` + "\n"
		for _, e := range entries {
			text += e.JSON() + "\n"
		}
		if err := os.WriteFile(filepath.Join(dir, accessDir, name), []byte(text+`{"time":`), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		change func(*AccessQuery)
		want   string
	}{
		"all":             {func(*AccessQuery) {}, "abcdef"},
		"tail":            {func(q *AccessQuery) { q.Tail = 2 }, "ef"},
		"no tail":         {func(q *AccessQuery) { q.Tail = 0 }, ""},
		"ID":              {func(q *AccessQuery) { q.ID = "a" }, "a"},
		"class":           {func(q *AccessQuery) { q.Statuses = []api.StatusRange{{First: 500, Last: 599}, {}} }, "ce"},
		"tail of matches": {func(q *AccessQuery) { q.Path, q.Tail = "/api", 1 }, "c"},
		"slow":            {func(q *AccessQuery) { q.MinDuration = time.Second }, "de"},
		"long WebSockets": {func(q *AccessQuery) {
			q.MinDuration, q.Statuses = time.Second, []api.StatusRange{{First: 101, Last: 101}}
		}, "f"},
		"slowest":            {func(q *AccessQuery) { q.Slowest = 3 }, "bde"},
		"grep":               {func(q *AccessQuery) { q.Grep = "^502 .*no task" }, "c"},
		"time":               {func(q *AccessQuery) { q.Since, q.Until = second(2.5), second(4.5) }, "cd"},
		"service and a task": {func(q *AccessQuery) { q.Services, q.Tasks = []string{"blog"}, map[string]string{"t1": "web"} }, "abef"},
	} {
		q := AccessQuery{RequestQuery: api.RequestQuery{Services: []string{"web", "blog", "unused"}}, Tail: -1}
		c.change(&q)
		got := ""
		for e, err := range ReadAccess(t.Context(), dir, q) {
			if err != nil {
				t.Fatal(err)
			}
			got += e.ID
		}
		if got != c.want {
			t.Errorf("%s: got the requests %q, want %q", name, got, c.want)
		}
	}
}

package console

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// fakeAPI is a fake cluster API whose services each have one task with log lines.
type fakeAPI struct {
	api.Overview
	allowed []string
	lines   map[string][]string // log lines by service ID

	mu    sync.Mutex // A page reads the logs of its services at the same time.
	asked []string
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path[strings.Index(r.URL.Path[1:], "/")+1:]
	if !strings.HasPrefix(r.URL.Path, "/v") {
		path = r.URL.Path
	}
	f.mu.Lock()
	f.asked = append(f.asked, path)
	f.mu.Unlock()
	var out any
	switch {
	case path == "/shoal/rights":
		out = api.Rights{Allowed: f.allowed}
	case path == "/shoal/overview":
		out = f.Overview
	case path == "/tasks":
		out = []swarm.Task{}
	case strings.HasSuffix(path, "/logs") && path != "/shoal/logs": // TestStoredLogs has a cluster with log stores.
		id := strings.Split(path, "/")[2]
		w.Header().Set("Content-Type", "application/vnd.docker.multiplexed-stream")
		to := stdcopy.NewStdWriter(w, stdcopy.Stdout)
		for _, line := range f.lines[id] {
			fmt.Fprint(to, line)
		}
		return
	default:
		w.WriteHeader(http.StatusNotFound)
		out = map[string]string{"message": "nothing at " + path}
	}
	_ = json.NewEncoder(w).Encode(out)
}

func (f *fakeAPI) get(t *testing.T, path string) (int, string) {
	t.Helper()
	s, err := New(Config{API: f, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix+path, nil))
	return w.Code, w.Body.String()
}

func logged(second int, text string) string {
	return fmt.Sprintf("2026-01-02T15:04:%02d.5Z com.docker.swarm.node.id=n,com.docker.swarm.task.id=t %s", second, text)
}

func TestLogs(t *testing.T) {
	f := &fakeAPI{
		allowed: []string{"read service"},
		Overview: api.Overview{Services: []api.ServiceOverview{
			{ID: "a", Name: "web", Stack: "<shop>", Running: 1}, {ID: "b", Name: "db", Running: 1}, {ID: "c", Name: "wide", Running: 100},
		}},
		lines: map[string][]string{
			"a": {logged(3, "<script>alert(1)</script>\n"), logged(5, "level=debug quiet\n")},
			"b": {logged(1, "first, "), logged(1, "in two parts\n"), logged(4, "unended")},
		},
	}
	code, page := f.get(t, "logs")
	if code != http.StatusOK || strings.Contains(page, "<script>alert") || strings.Contains(page, "<shop>") {
		t.Errorf("%d, or markup of others:\n%s", code, page)
	}
	at := 0
	for _, text := range []string{"1 more is not shown", "first, in two parts", "&lt;script&gt;", "unended", "quiet"} {
		next := strings.Index(page[at:], text)
		if next < 0 {
			t.Errorf("not there, or in the wrong order: %s", text)
			continue
		}
		at += next
	}
	for query, want := range map[string]string{
		"q=TWO":                              "No line matches",
		"q=two":                              `<mark>two</mark> parts`,
		"q=(&pattern=on":                     "not a valid regular expression",
		"level=info&service=web":             "alert(1)",
		"service=none":                       "Service none was not found.",
		"last=between&from=nonsense":         "Invalid date or time",
		"last=between&from=2026-01-02T15:04": "quiet",
	} {
		if _, page := f.get(t, "logs?"+query); !strings.Contains(page, want) {
			t.Errorf("%s: no %q in\n%s", query, want, page)
		}
	}
	if _, page := f.get(t, "logs?level=info"); strings.Contains(page, "quiet") {
		t.Error("debug lines are there")
	}

	f.allowed, f.asked = nil, nil
	if code, _ := f.get(t, "logs"); code != http.StatusForbidden || len(f.asked) != 1 {
		t.Errorf("without rights: %d after %v", code, f.asked)
	}
}

func TestFollowedLogs(t *testing.T) {
	f := &fakeAPI{
		allowed:  []string{"read service"},
		Overview: api.Overview{Services: []api.ServiceOverview{{ID: "a", Name: "web", Running: 1}}},
		lines:    map[string][]string{"a": {logged(3, "<b>new</b>\n"), logged(4, "level=debug quiet\n")}},
	}
	_, events := f.get(t, "logs/lines?service=web&level=info&since=2026-01-02T15:04:00Z")
	if !strings.Contains(events, "new") || strings.Contains(events, "<b>") || strings.Contains(events, "quiet") || !strings.Contains(events, "event: end\ndata: The log ends here.") {
		t.Error(events)
	}
	f.allowed = nil
	if _, events := f.get(t, "logs/lines?service=web&since=2026-01-02T15:04:00Z"); !strings.Contains(events, "event: end\ndata: You do not have permission to read services") {
		t.Errorf("without rights: %s", events)
	}
}

func TestNewEntriesAreBounded(t *testing.T) {
	n := newEntries{lastLines: lastLines{most: 3}}
	for i := range 10 {
		n.put(logEntry{at: time.Unix(int64(-i), 0)})
	}
	list, left := n.take()
	if len(list) != 3 || left != 7 || list[0].at.Unix() != -9 {
		t.Errorf("%v, %d left out", list, left)
	}
	if list, left := n.take(); len(list) != 0 || left != 0 {
		t.Errorf("again: %v, %d", list, left)
	}
}

func TestReadTerminalLog(t *testing.T) {
	var got []string
	err := readLog(strings.NewReader(logged(1, "$ ls\r\n")+logged(2, "bin\r\n")), terminal, func(e logEntry) { got = append(got, e.task+":"+e.text) })
	if err != nil || strings.Join(got, "|") != "t:$ ls|t:bin" {
		t.Errorf("%q, %v", got, err)
	}
	if err := readLog(io.MultiReader(strings.NewReader("\x03\x00\x00\x00\x00\x00\x00\x04gone")), framed, nil); err == nil || err.Error() != "gone" {
		t.Errorf("an error in the stream: %v", err)
	}
}

package console_test

import (
	"bufio"
	"context"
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
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/console"
	"github.com/shoal-cluster/shoal/internal/test/growth"
)

// cluster is a fake cluster API that answers the web console's requests.
type cluster struct {
	mu       sync.Mutex
	overview api.Overview
	rights   api.Rights
	asked    []string
	down     bool // the cluster has no leader
	revoked  bool // the console user's token was removed
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	path := r.URL.Path
	if strings.HasPrefix(path, "/v1.") {
		path = path[strings.Index(path[1:], "/")+1:]
	}
	c.asked = append(c.asked, r.Method+" "+path)
	var out any
	switch {
	case c.revoked:
		w.WriteHeader(http.StatusUnauthorized)
		out = map[string]string{"message": "token guest was removed"}
	case c.down:
		w.WriteHeader(http.StatusServiceUnavailable)
		out = map[string]string{"message": "no leader"}
	case path == "/shoal/overview":
		out = c.overview
	case path == "/shoal/rights":
		out = c.rights
	case strings.HasSuffix(path, "/history"):
		out = []api.RevisionSummary{}
	case strings.HasPrefix(path, "/shoal/explain/"):
		out = api.Explanation{}
	case path == "/tasks":
		out = []swarm.Task{}
	case strings.HasPrefix(path, "/services/") && r.Method == http.MethodGet:
		out = swarm.Service{ID: "s1", Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: c.overview.Services[0].Name}, Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64)}}}}
	case strings.HasPrefix(path, "/services/"):
		out = swarm.ServiceUpdateResponse{}
	default:
		w.WriteHeader(http.StatusNotFound)
		out = map[string]string{"message": "not found: " + path}
	}
	_ = json.NewEncoder(w).Encode(out)
}

func (c *cluster) set(f func(*api.Overview)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.overview)
}

func (c *cluster) requests() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.asked, "\n")
}

func start(t testing.TB, c *cluster) *httptest.Server {
	t.Helper()
	h, err := console.New(console.Config{API: c, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s
}

func get(t *testing.T, s *httptest.Server, path string, header ...string) (int, string) {
	t.Helper()
	return send(t, s, http.MethodGet, path, "", header...)
}

func send(t *testing.T, s *httptest.Server, method, path, body string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.URL+console.Prefix+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	res, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

const hostile = `<script>alert(1)</script>" onclick="x`

func TestTextOfOthersStaysText(t *testing.T) {
	c := &cluster{rights: api.Rights{Who: hostile, All: true}, overview: api.Overview{
		Services: []api.ServiceOverview{{ID: hostile, Name: hostile, Image: hostile, Stack: hostile, Condition: api.Failing, Why: hostile, Task: hostile, Node: hostile, Addresses: []string{hostile, "javascript:alert(1)"}, Ports: []string{hostile}}},
		Nodes:    []api.NodeOverview{{ID: hostile, Name: hostile, Condition: api.Failing, Why: hostile}},
	}}
	s := start(t, c)
	for _, page := range []string{"", "services/web", "services/" + "%3Cscript%3E"} {
		_, text := get(t, s, page)
		if strings.Contains(text, "<script>alert") || strings.Contains(text, `" onclick="x`) || strings.Contains(text, `"javascript:`) {
			t.Errorf("page %q contains markup of others:\n%s", page, text)
		}
		if !strings.Contains(text, "&lt;script&gt;alert(1)") {
			t.Errorf("page %q does not show the text at all:\n%s", page, text)
		}
	}
}

func TestPagesFollow(t *testing.T) {
	c := &cluster{rights: api.Rights{All: true}, overview: api.Overview{Services: []api.ServiceOverview{
		{ID: "s1", Name: "web", Condition: api.Healthy, Running: 1, Desired: 1}, {ID: "s2", Name: "db", Condition: api.Healthy},
	}}}
	s := start(t, c)
	_, text := get(t, s, "")
	_, seen, _ := strings.Cut(text, `data-seen="`)
	seen, _, _ = strings.Cut(seen, `"`)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+console.Prefix+"?seen="+seen, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "text/event-stream")
	res, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	c.set(func(o *api.Overview) {
		o.Services = []api.ServiceOverview{{ID: "s1", Name: "web", Condition: api.Healthy, Running: 7, Desired: 7}, o.Services[1]}
	})
	in := bufio.NewScanner(res.Body)
	for in.Scan() {
		data, ok := strings.CutPrefix(in.Text(), "data: ")
		if !ok {
			continue
		}
		var event struct{ ID, HTML string }
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			t.Fatal(err)
		}
		if event.ID == "state" { // The heading counts the running tasks.
			continue
		}
		if event.ID != "s-s1" || !strings.Contains(event.HTML, "7<span>/7</span>") {
			t.Errorf("the first change is %+v, want the row of web with 7 tasks", event)
		}
		return
	}
	t.Fatal("the page does not follow the cluster:", in.Err())
}

// TestPagesOutliveOutages checks that a browser that reconnects before the cluster has a leader keeps its
// current page, and receives the changes afterwards.
func TestPagesOutliveOutages(t *testing.T) {
	c := &cluster{rights: api.Rights{All: true}, overview: api.Overview{Services: []api.ServiceOverview{{ID: "s1", Name: "web", Condition: api.Healthy}}}, down: true}
	s := start(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+console.Prefix+"?seen=old", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "text/event-stream")
	res, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var got []string
	for in := bufio.NewScanner(res.Body); in.Scan(); {
		if in.Text() == "" || strings.HasPrefix(in.Text(), ":") {
			continue
		}
		got = append(got, in.Text())
		if len(got) == 2 {
			c.set(func(*api.Overview) { c.down = false })
		}
		if len(got) == 7 {
			break
		}
	}
	if len(got) < 7 || got[0] != "event: late" || !strings.Contains(got[1], "may be out of date") || got[2] != "event: late" || got[3] != "data: " || !strings.Contains(got[6], `"id":"state"`) {
		t.Errorf("the browser gets\n%s", strings.Join(got, "\n"))
	}
}

// TestStreamEndsWithTheToken checks that a page's event stream ends if the page is rendered again after the
// user's token was removed but before the API has closed the stream.
func TestStreamEndsWithTheToken(t *testing.T) {
	s := start(t, &cluster{revoked: true})
	s.Client().Timeout = time.Minute
	_, events := get(t, s, "?seen=old", "Accept", "text/event-stream")
	if events != "event: end\ndata: token guest was removed\n\n" {
		t.Errorf("the browser gets %q", events)
	}
}

func TestOtherSitesChangeNothing(t *testing.T) {
	c := &cluster{rights: api.Rights{All: true}, overview: api.Overview{Services: []api.ServiceOverview{{ID: "s1", Name: "web"}}}}
	s := start(t, c)
	for _, header := range [][]string{
		{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "https://elsewhere.example.com"}, {"Origin", "null"},
	} {
		if status, text := send(t, s, http.MethodPost, "do/restart", "service=web&confirmed=true", header...); status != http.StatusForbidden {
			t.Errorf("%v: %d %s", header, status, text)
		}
	}
	if asked := c.requests(); strings.Contains(asked, "POST") {
		t.Errorf("the cluster was asked for changes:\n%s", asked)
	}
	if status, text := send(t, s, http.MethodPost, "do/restart", "service=web&confirmed=true", "Sec-Fetch-Site", "same-origin", "Accept", "application/json"); status != http.StatusOK || !strings.Contains(text, `"ok":true`) {
		t.Errorf("the console's own form: %d %s", status, text)
	}
	if asked := c.requests(); !strings.Contains(asked, "POST /services/") {
		t.Errorf("the form changed nothing:\n%s", asked)
	}
}

func TestActionsAreCommands(t *testing.T) {
	c := &cluster{rights: api.Rights{All: true}, overview: api.Overview{Services: []api.ServiceOverview{{ID: "s1", Name: "web"}}}}
	s := start(t, c)
	for form, want := range map[string]string{
		"do/scale?service=web":                              `replicas is missing`,
		"do/scale?service=web&replicas=many&confirmed=true": `invalid replicas value`,
		"do/nothing?service=web":                            `page not found`,
		"do/restart?service=--help&confirmed=true":          `"ok":`, // "--help" is treated as a service name, not as a flag.
	} {
		path, body, _ := strings.Cut(form, "?")
		_, text := send(t, s, http.MethodPost, path, body, "Accept", "application/json")
		if !strings.Contains(text, want) || strings.Contains(text, "Usage:") {
			t.Errorf("%s: %s, want %s", form, text, want)
		}
	}
}

func TestRights(t *testing.T) {
	c := &cluster{rights: api.Rights{Who: "token ci", Allowed: []string{"read service"}}, overview: api.Overview{Services: []api.ServiceOverview{{ID: "s1", Name: "web", Mode: "replicated"}}}}
	s := start(t, c)
	if _, text := get(t, s, "services/web"); strings.Contains(text[strings.Index(text, "<main"):], "<button") || !strings.Contains(text, "token ci") {
		t.Errorf("somebody who may only read gets buttons, or does not see who they are:\n%s", text)
	}
	c.rights.All = true
	if _, text := get(t, s, "services/web"); !strings.Contains(text, "do/scale") {
		t.Errorf("an administrator gets no buttons:\n%s", text)
	}
}

// BenchmarkOverviewGrowth measures rendering of the web console's overview page, from the API response to the
// last byte of HTML.
func BenchmarkOverviewGrowth(b *testing.B) {
	growth.Bench(b, 100, func(t testing.TB, n int) func() {
		c := &cluster{rights: api.Rights{All: true}}
		for i := range n {
			c.overview.Services = append(c.overview.Services, api.ServiceOverview{
				ID: fmt.Sprintf("s%024d", i), Name: fmt.Sprintf("stack%d_service%d", i/10, i), Stack: fmt.Sprintf("stack%d", i/10), Image: "registry.example.com/team/image:1.2.3@sha256:0123",
				Mode: "replicated", Running: 10, Desired: 10, Condition: api.Healthy, Ports: []string{"8080/tcp"}, Changed: time.Unix(int64(i), 0),
			})
		}
		s := start(t, c)
		return func() {
			res, err := s.Client().Get(s.URL + console.Prefix)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			if _, err := io.Copy(io.Discard, res.Body); err != nil {
				t.Fatal(err)
			}
		}
	})
}

package console

import (
	"encoding/json"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRoutePageListsRequests(t *testing.T) {
	const id = "3f2c9a1e-7b4d-4c58-9e0a-5d6f7a8b9c0d"
	request := func(path string, status int, seconds float64) api.LogEntry {
		r := &api.LoggedRequest{ID: id, Method: "GET", Host: "shop.test", Path: path, Status: status, Seconds: seconds}
		line := api.LogLine{Time: time.Now(), Service: "web", Task: "web.1", TaskID: "t", Stream: api.LogAccess, Text: r.String()}
		return api.LogEntry{LogLine: line, Request: r}
	}
	others := &fakeAPI{allowed: []string{"read service"}}
	cluster := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer []any
		switch {
		case strings.HasSuffix(r.URL.Path, "/routes"):
			answer = []any{[]api.HTTPRoute{{Service: "web", Rule: "Host(`shop.test`)"}}}
		case r.URL.Path != "/shoal/logs":
			others.ServeHTTP(w, r)
		case r.FormValue("status") == "5xx":
			answer = []any{request("/older", 500, 0.1), request("/<b>newer?token=hunter2", 502, 0.1)}
		case r.FormValue("slowest") != "":
			answer = []any{request("/quick", 200, 1), request("/slow", 200, 3), api.LogLine{Stream: api.LogGap, Text: "node h2 is down"}}
		case r.FormValue("grep") == "(?i)"+id:
			answer = []any{request("/found", 500, 0.1)}
		}
		for _, value := range answer {
			if err := json.NewEncoder(w).Encode(value); err != nil {
				t.Error(err)
			}
		}
	})
	s, err := New(Config{API: cluster, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string) string {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix+path, nil))
		return w.Body.String()
	}

	page := get("routes?wait")
	inOrder := regexp.MustCompile(`(?s)node h2 is down.*Failed requests.*/&lt;b&gt;newer.*/older.*Slowest requests.*/slow.*3s.*/quick`)
	if !inOrder.MatchString(page) || strings.Contains(page, "hunter2") {
		t.Fatal(page)
	}
	link := regexp.MustCompile(`href="(logs\?[^"]*q=[^"]*)"`).FindStringSubmatch(page)
	if link == nil {
		t.Fatalf("no link to the logs in %s", page)
	}
	if logs := get(html.UnescapeString(link[1])); !strings.Contains(logs, "shop.test/found id=<mark>"+id) {
		t.Errorf("the link %s leads to %s", link[1], logs)
	}
}

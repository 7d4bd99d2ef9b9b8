package router

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

func TestConditionsWorkWithCompression(t *testing.T) {
	e := withSteps(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"a-gzip"`)
		w.Header().Set("X-If", r.Header.Get("If"))
		http.ServeContent(w, r, "file.txt", time.Time{}, strings.NewReader(strings.Repeat("shoal ", 1000)))
	}, route.Middleware{Compress: &route.Compress{Zstd: true}})
	tags := map[string]bool{}
	for _, format := range []string{"gzip", "zstd", "identity"} {
		accept := "Accept-Encoding: " + format
		tag := e.want(t, 200, "", "GET", "/", "", accept).Header.Get("Etag")
		tags[tag] = true
		e.want(t, 200, "", "PUT", "/", "", `If-Match: "other", `+tag)
		e.want(t, 412, "", "PUT", "/", "", "If-Match: "+strings.Replace(tag, "a", "b", 1))
		if got := e.want(t, 304, "", "GET", "/", "", accept, "If-None-Match: "+tag).Header.Get("Etag"); got != tag {
			t.Errorf("status 304 has the ETag %s, want %s", got, tag)
		}
		if got := e.want(t, 200, "", "PUT", "/", "", "If: (["+tag+"])").Header.Get("X-If"); got != `(["a-gzip"])` {
			t.Errorf("the task has got the WebDAV condition %s", got)
		}
		resumed := http.StatusOK
		if format == "identity" {
			resumed = http.StatusPartialContent
		}
		e.want(t, resumed, "", "GET", "/", "", accept, "Range: bytes=10-", "If-Range: "+tag)
	}
	if len(tags) != 3 {
		t.Errorf("three encodings have the ETags %v", tags)
	}
}

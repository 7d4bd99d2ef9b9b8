package facts

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestPolite checks that digests are requested with HEAD, that paginated lists are read to the end, and that
// a request that gets status 429 is not retried.
func TestPolite(t *testing.T) {
	digest, refusals := "sha256:"+strings.Repeat("a", 64), 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path + " " + r.FormValue("last") {
		case "GET /v2/ ":
		case "HEAD /v2/app/manifests/v1 ":
			w.Header().Set("Docker-Content-Digest", digest)
			w.Header().Set("Content-Type", "application/vnd.oci.image.index.v1+json")
			w.Header().Set("Content-Length", "1")
		case "GET /v2/app/tags/list ":
			w.Header().Set("Link", `</v2/app/tags/list?last=v1>; rel="next"`)
			_, _ = w.Write([]byte(`{"tags":["v1"]}`))
		case "GET /v2/app/tags/list v1":
			_, _ = w.Write([]byte(`{"tags":["v2"]}`))
		default:
			refusals++
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	if got, err := New().Current(t.Context(), host+"/app:v1", nil); err != nil || got != digest {
		t.Errorf("digest: %q, %v", got, err)
	}
	if got, err := New().Tags(t.Context(), host+"/app", nil); err != nil || !slices.Equal(got, []string{"v1", "v2"}) {
		t.Errorf("tags: %q, %v", got, err)
	}
	var busy busyError
	if _, err := New().Current(t.Context(), host+"/other:v1", nil); !errors.As(err, &busy) || busy.RetryAfter() != time.Hour || refusals != 1 {
		t.Errorf("after %d refusals: %v", refusals, err)
	}
}

package console

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func TestStaleBanner(t *testing.T) {
	var hasQuorum bool
	manager := func(w http.ResponseWriter, r *http.Request) {
		if !hasQuorum && r.Header.Get(endpoint.AllowStaleHeader) != "" {
			w.Header().Set(endpoint.StaleHeader, "true")
		}
		_, _ = io.WriteString(w, "{}")
	}
	s, err := newConsole(Config{API: http.HandlerFunc(manager), Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	empty := page{template: "error", load: func(*visit) (any, error) { return nil, nil }}
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		v, err := s.visit(httptest.NewRequestWithContext(t.Context(), method, "/", nil))
		if err != nil {
			t.Fatal(err)
		}
		for _, hasQuorum = range []bool{false, false, true} {
			text, _, _ := s.render(v, empty)
			if want := !hasQuorum && method == http.MethodGet; strings.Contains(text, "has no quorum") != want {
				t.Errorf("%s, quorum %v: want a banner: %v", method, hasQuorum, want)
			}
		}
		v.conn.Close()
	}
}

package httpapi

import (
	"encoding/base64"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestVisitors checks that a request that is handled as anonymous gets no permissions, even if it arrived
// over a privileged connection or its headers claim a privileged caller.
func TestVisitors(t *testing.T) {
	w := newWorld(t)
	for _, path := range []string{"/shoal/ui/", "/services", "/shoal/rights", "/containers/json"} {
		r := httptest.NewRequestWithContext(withCaller(t.Context(), administrator()), "GET", path, nil)
		r.RemoteAddr = "192.0.2.7:0"
		r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString([]byte(`{"Means":"socket"}`)))
		rec := httptest.NewRecorder()
		AsNetworkClients(w.handler).ServeHTTP(rec, r)
		if rec.Code != 401 || !strings.Contains(rec.Body.String(), "no token") {
			t.Errorf("%s: %d %s", path, rec.Code, rec.Body)
		}
	}
}

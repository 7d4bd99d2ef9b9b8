package registry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestTokenServerOnAnotherPort(t *testing.T) {
	tokenServer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"token":"granted"}`)
	}))
	defer tokenServer.Close()
	ref := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer granted" {
			w.Header().Set("WWW-Authenticate", `Bearer realm="`+tokenServer.URL+`/jwt/auth"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"schemaVersion":2}`)
	})
	pinned, err := Client{}.Pinned(t.Context(), ref.String())
	if err != nil || !strings.HasPrefix(pinned, ref.String()+"@sha256:") {
		t.Errorf("got %q, %v", pinned, err)
	}
}

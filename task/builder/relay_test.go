package builder

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestRelay(t *testing.T) {
	private := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the private server got a request") }))
	defer private.Close()
	mux := http.NewServeMux()
	mux.Handle("/moved.tgz", http.RedirectHandler("/file", http.StatusFound))
	mux.Handle("/to-private", http.RedirectHandler(private.URL, http.StatusFound))
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Authorization")) })
	mux.HandleFunc("/cut", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, 1<<16))
		panic(http.ErrAbortHandler)
	})
	public := httptest.NewServer(mux)
	defer public.Close()
	limit := &api.OutboundLimit{Ports: []uint16{netip.MustParseAddrPort(public.Listener.Addr().String()).Port()}}

	var server RelayServer
	defer server.Close()

	// fetch downloads a URL through the relay, as the engine would.
	fetch := func(address string) (relayed, body string, readErr, failure error) {
		relay := server.NewRelay(&api.BuildRequest{Secrets: secret.MapValues(map[string][]byte{"HTTP_AUTH_TOKEN_127.0.0.1": []byte("key")}, secret.NewBytes)}, limit)
		relayed, err := relay.Add(address)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(relayed)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		content, readErr := io.ReadAll(answer.Body)
		return relayed, string(content), readErr, relay.Close()
	}
	relayed, body, readErr, failure := fetch(public.URL + "/moved.tgz")
	if !strings.Contains(relayed, "/moved.tgz?") || body != "Bearer key" || readErr != nil || failure != nil {
		t.Errorf("a redirect that is allowed: %s has %q, %v, %v", relayed, body, readErr, failure)
	}
	if again, _, _, _ := fetch(public.URL + "/moved.tgz"); again != relayed {
		t.Errorf("the next build gets %s instead of %s", again, relayed)
	}
	for _, address := range []string{private.URL, public.URL + "/to-private"} {
		if _, _, _, failure := fetch(address); !errors.Is(failure, outbound.ErrRefused) {
			t.Errorf("%s: %v", address, failure)
		}
	}
	if _, _, readErr, failure := fetch(public.URL + "/cut"); readErr == nil || failure == nil {
		t.Errorf("a download that breaks off: %v, %v", readErr, failure)
	}
}

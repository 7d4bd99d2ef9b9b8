package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
)

// connectedTo returns an AnyManager that is connected to a test server with the given handler.
func connectedTo(t *testing.T, h http.HandlerFunc) *AnyManager {
	s := httptest.NewUnstartedServer(h)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	addr := s.Listener.Addr().String()
	transport := cluster.NewTransport(func(context.Context, string) (*tls.Conn, error) {
		return tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{cluster.ProtocolHTTP}})
	})
	t.Cleanup(transport.CloseIdleConnections)
	a := NewAnyManager(NewClient(ClientConfig{Managers: NewManagers(nil)}), func(r *http.Response) bool {
		return r.StatusCode != http.StatusForbidden
	})
	a.kept = &managerTransport{transport, addr}
	return a
}

func post(t *testing.T, a *AnyManager, body io.Reader) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://manager/", body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := a.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestBodyArrivesWhole(t *testing.T) {
	a := connectedTo(t, func(w http.ResponseWriter, r *http.Request) {
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})
	for _, size := range []int{0, 1, maxResent - 1, maxResent, maxResent + 1, 6 << 20} {
		if got, want := post(t, a, bytes.NewReader(make([]byte, size))), fmt.Sprint(size, nil); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestBodyIsStreamed checks that a node streams a request body to the manager instead of buffering it. The
// manager must be able to reject the request before the body has ended.
func TestBodyIsStreamed(t *testing.T) {
	a := connectedTo(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "log in", http.StatusUnauthorized) })
	unfinished, w := io.Pipe()
	defer w.Close()
	defer time.AfterFunc(time.Minute, func() { _ = w.CloseWithError(context.DeadlineExceeded) }).Stop()
	if got := post(t, a, io.MultiReader(bytes.NewReader(make([]byte, 2*maxResent)), unfinished)); got != "log in\n" {
		t.Errorf("got %q", got)
	}
}

// TestRefusingManagerIsNotKept checks that a node looks for another manager if its manager does not know it, also
// for a request that modifies state.
func TestRefusingManagerIsNotKept(t *testing.T) {
	a := connectedTo(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "not a member", http.StatusForbidden) })
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://manager/", strings.NewReader("form"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.RoundTrip(r); err == nil || !strings.Contains(err.Error(), "no manager is known") {
		t.Errorf("no other manager was looked for: %v", err)
	}
	if a.last() != nil {
		t.Error("the next request would go to the same manager")
	}
}

func TestResendable(t *testing.T) {
	for name, c := range map[string]struct {
		size, read int
		again      bool
	}{
		"a small body that was sent":     {100, 100, true},
		"a large body that was not sent": {1 << 20, 0, true},
		"the beginning of a large body":  {1 << 20, maxResent, true},
		"more of a large body":           {1 << 20, maxResent + 1, false},
	} {
		content := strings.Repeat("abcd", c.size/4)
		body, err := newResendable(io.NopCloser(strings.NewReader(content)))
		if err != nil {
			t.Fatal(err)
		}
		first, _ := body.next()
		if _, err := io.ReadFull(first, make([]byte, c.read)); err != nil {
			t.Fatal(err)
		}
		_ = first.Close()
		second, ok := body.next()
		if ok != c.again {
			t.Fatalf("%s: can be sent again: %v", name, ok)
		}
		if !ok {
			continue
		}
		_, _ = io.Copy(io.Discard, first) // The HTTP transport of a failed attempt may still be reading the request body.
		if got, err := io.ReadAll(second); err != nil || string(got) != content {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}

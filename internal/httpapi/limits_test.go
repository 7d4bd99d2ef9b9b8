package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestHookCallTooLarge(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	hook := &api.Hook{Meta: api.Meta{ID: "id"}, HookSpec: api.HookSpec{Name: "shop", Stack: "shop"}, Secret: secret.New("right")}
	if err := h.node.Control().Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(hook) }); err != nil {
		t.Fatal(err)
	}
	for size, want := range map[int]struct {
		status int
		text   string
	}{
		maxWebhookBody:     {http.StatusUnauthorized, "X-Hub-Signature-256"},
		maxWebhookBody + 1: {http.StatusRequestEntityTooLarge, "larger than 25 MiB"},
	} {
		r := httptest.NewRequest(http.MethodPost, api.HookPath("id"), strings.NewReader(strings.Repeat("x", size)))
		r.Header.Set("X-Hub-Signature-256", "sha256=00")
		w := httptest.NewRecorder()
		AsNetworkClients(h.handler).ServeHTTP(w, r)
		if w.Code != want.status || !strings.Contains(w.Body.String(), want.text) {
			t.Errorf("%d bytes: %d %s", size, w.Code, w.Body)
		}
	}
	status, _, body := h.call(http.MethodPost, api.HookPath("id")+"?token=right", strings.Repeat("x", maxWebhookBody+1))
	if status != http.StatusRequestEntityTooLarge {
		t.Errorf("with the secret in place of a signature: %d %s", status, body)
	}
}

// TestIdleClientsDoNotBlockPublicPort checks that a metrics scraper can still connect when the number of idle
// connections exceeds the connection limit.
func TestIdleClientsDoNotBlockPublicPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- ServePublic(t.Context(), l, http.NotFoundHandler(), zap.NewNop()) }()
	t.Cleanup(func() { <-done })
	var first net.Conn
	for i := range maxPublicConns + 1 {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		if i == 0 {
			first = c
		}
	}
	if _, err := io.ReadAll(first); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection is still open")
	}
}

// tokenGuard is a fake client authenticator for a cluster that accepts tokens.
type tokenGuard struct{ fakeGuard }

func (*tokenGuard) TakesTokens() bool { return true }

// TestUnauthenticatedConnectionExpires checks that the timer that closes a new connection keeps running until
// the client has authenticated.
func TestUnauthenticatedConnectionExpires(t *testing.T) {
	l, err := ListenTLS("127.0.0.1:0", &tokenGuard{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, authenticates := range []bool{false, true} {
		client, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if authenticates {
			callerOf(identify(context.Background(), server)).welcome()
		}
		if running := server.(*tls.Conn).NetConn().(*clientConn).expiry.Reset(0); running == authenticates {
			t.Errorf("authenticated: %v, timer running: %v", authenticates, running)
		}
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		if _, err := io.ReadAll(client); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the timer does not close the connection")
		}
	}
}

package httpapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestStreamEndsWithTheLeader checks that a streaming client that sends no data still notices when the
// connection to the leader is lost.
func TestStreamEndsWithTheLeader(t *testing.T) {
	leader := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	leader.EnableHTTP2 = true
	leader.StartTLS()
	defer leader.Close()
	follower := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		if err := duplex(w); err != nil {
			t.Error(err)
		}
		r := &request{Request: hr.WithContext(hr.Context())}
		defer interruptibleBody(w, r)()
		Proxy(leader.Client().Transport, leader.URL).ServeHTTP(w, r.Request)
	}))
	defer follower.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	body, input := io.Pipe()
	context.AfterFunc(ctx, func() { _ = input.Close() })
	go func() { _, _ = input.Write([]byte("options")) }()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, follower.URL, body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := follower.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	leader.CloseClientConnections()
	if _, err := io.ReadAll(resp.Body); err == nil || ctx.Err() != nil {
		t.Errorf("the answer ended with %v, and the client's time with %v", err, ctx.Err())
	}
}

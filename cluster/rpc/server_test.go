package rpc

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
)

// TestAnEndpointNeedsARule checks that a server rejects an endpoint unless the endpoint specifies who may
// call it and which nodes serve it.
func TestAnEndpointNeedsARule(t *testing.T) {
	for _, e := range []Endpoint{
		Stream{Method: "GET", Path: "/x", Who: 0, Where: Leader}.Handle(http.NotFoundHandler()),
		Stream{Method: "GET", Path: "/x", Who: Nodes, Where: 0}.Handle(http.NotFoundHandler()),
		Stream{Method: "GET", Path: "/x", Who: Nodes, Where: Leader}.Handle(nil),
	} {
		for name, rules := range map[string]Rules{"manager": ManagerRules(nil, nil, nil, nil), "worker": WorkerRules(nil)} {
			if _, err := NewServer(rules, []Endpoint{e}, zap.NewNop()); err == nil {
				t.Errorf("a %s serves %+v", name, e)
			}
		}
	}
}

// TestUnreadResponseDoesNotBlockTheRequest plays a node whose command writes much output, and reads no input meanwhile.
func TestUnreadResponseDoesNotBlockTheRequest(t *testing.T) {
	const size = 4 * connectionWindow
	settings, err := NewServer(WorkerRules(nil), nil, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	received := make(chan error, 1)
	leader := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() {
			_, err := io.CopyN(io.Discard, r.Body, size)
			received <- err
		})
		_, _ = w.Write(make([]byte, 16<<20)) // This is more than the node's window.
	}))
	leader.EnableHTTP2 = true
	leader.Config.HTTP2 = settings.HTTP2
	leader.StartTLS()
	defer leader.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	body, output := io.Pipe()
	defer output.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, leader.URL, body)
	if err != nil {
		t.Fatal(err)
	}
	response, err := leader.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := response.Body.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = output.Write(make([]byte, size)) }()
	if err := <-received; err != nil {
		t.Errorf("the output has not arrived: %v", err)
	}
}

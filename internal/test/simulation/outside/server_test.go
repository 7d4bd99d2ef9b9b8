package outside

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// start starts a server on a loopback address, until the test ends.
func start[S io.Closer](t *testing.T, newServer func(address string) (S, error)) S {
	t.Helper()
	s, err := newServer("127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

func TestWebhooksAreRecordedUnlessTheServerIsDown(t *testing.T) {
	s := start(t, NewWebhooks)
	post := func(body string) int {
		response, err := http.Post(s.URL("ops"), "application/json", strings.NewReader(body))
		must(t, err)
		must(t, response.Body.Close())
		return response.StatusCode
	}
	s.SetDown(true)
	if status := post(`{"ID":"lost"}`); status != http.StatusServiceUnavailable {
		t.Errorf("a server that is down answered with status %d", status)
	}
	s.SetDown(false)
	const delay = 20 * time.Millisecond
	s.SetDelay(delay)
	sent := time.Now()
	if status := post(`{"ID":"1","Firing":[{"Kind":"crash-loop","Name":"web"}]}`); status != http.StatusOK {
		t.Errorf("the server answered with status %d", status)
	}

	got := s.Received("ops")
	if len(got) != 1 || len(s.Received("other")) != 0 {
		t.Fatalf("received %v for ops and %v for another name", got, s.Received("other"))
	}
	message, err := got[0].Alerts()
	must(t, err)
	if len(message.Firing) != 1 || message.Firing[0].Name != "web" {
		t.Errorf("got message %+v", message)
	}
	if waited := got[0].At.Sub(sent); waited < delay {
		t.Errorf("the server waited for %v, want at least %v", waited, delay)
	}
}

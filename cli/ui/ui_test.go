package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// daemon is a mock daemon. It records and responds to the requests that the UI server's access check allows.
type daemon struct{ got []*http.Request }

func (d *daemon) RoundTrip(r *http.Request) (*http.Response, error) {
	d.got = append(d.got, r)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("page")), Header: http.Header{}, Request: r}, nil
}

func TestServer(t *testing.T) {
	to := &daemon{}
	d, err := newServer("127.0.0.1", "127.0.0.1:8090", to)
	if err != nil {
		t.Fatal(err)
	}
	var pass *http.Cookie
	ask := func(method, url string, header ...string) *http.Response {
		t.Helper()
		r := httptest.NewRequestWithContext(t.Context(), method, url, nil)
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		if pass != nil {
			r.AddCookie(pass)
		}
		w := httptest.NewRecorder()
		d.ServeHTTP(w, r)
		return w.Result()
	}
	refused := func(why string, res *http.Response) {
		t.Helper()
		if res.StatusCode < 400 || len(to.got) != 0 {
			t.Errorf("%s: answered with %s, %d requests to the daemon", why, res.Status, len(to.got))
		}
	}
	const base = "http://127.0.0.1:8090/"
	refused("without the key", ask(http.MethodGet, base))
	refused("with another key", ask(http.MethodGet, base+"?key=0123"))
	refused("under another name", ask(http.MethodGet, "http://elsewhere.example.com:8090/?key="+d.key))

	res := ask(http.MethodGet, base+"?key="+d.key)
	if res.StatusCode != http.StatusSeeOther || len(res.Cookies()) != 1 {
		t.Fatalf("with the key: %s, cookies %v", res.Status, res.Cookies())
	}
	refused("with the key a second time", ask(http.MethodGet, base+"?key="+d.key))
	pass = res.Cookies()[0]
	if !pass.HttpOnly || pass.SameSite != http.SameSiteStrictMode {
		t.Errorf("scripts or other sites can use the cookie: %+v", pass)
	}
	refused("under another name, with the cookie", ask(http.MethodGet, "http://elsewhere.example.com:8090/"))
	refused("a form of another site", ask(http.MethodPost, base+"do/restart", "Origin", "https://elsewhere.example.com"))
	refused("a shell for another program of this machine", ask(http.MethodGet, base+"tasks/t/shell/connect", "Upgrade", "websocket", "Origin", "http://127.0.0.1:3000"))

	if res := ask(http.MethodGet, base+"services/web?x=1", "Authorization", "Bearer other", baseHeader, "//elsewhere.example.com/"); res.StatusCode != http.StatusOK || len(to.got) != 1 {
		t.Fatalf("the browser that was let in gets %s", res.Status)
	}
	got := to.got[0]
	if got.URL.Path != consolePath+"services/web" || got.URL.RawQuery != "x=1" || got.Header.Get(baseHeader) != "/" || got.Header.Get("Cookie") != "" || got.Header.Get("Authorization") != "" {
		t.Errorf("the daemon gets %s %v", got.URL, got.Header)
	}
}

func TestErrorsForPrograms(t *testing.T) {
	for _, c := range []struct {
		status           int
		kind, body, want string
	}{
		{http.StatusUnauthorized, "application/json", `{"message":"no such token"}`, "no such token"},
		{http.StatusOK, "application/json", `{"ok":true}`, `{"ok":true}`},
		{http.StatusNotFound, "text/html", "<p>", "<p>"},
	} {
		r := &http.Response{StatusCode: c.status, Header: http.Header{"Content-Type": {c.kind}}, Body: io.NopCloser(strings.NewReader(c.body))}
		r.Request = httptest.NewRequest(http.MethodGet, "/", nil)
		if err := explain(r); err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r.Body)
		if err != nil || !strings.Contains(string(text), c.want) || c.status == http.StatusUnauthorized && strings.Contains(string(text), "{") {
			t.Errorf("%s becomes %s, %v", c.body, text, err)
		}
	}
}

func TestRefusedStreamEndsWithTheReason(t *testing.T) {
	for status, wantEnd := range map[int]bool{http.StatusUnauthorized: true, http.StatusForbidden: true, http.StatusServiceUnavailable: false} {
		r := &http.Response{
			StatusCode: status,
			Header:     http.Header{"Content-Type": {"application/json"}},
			Body:       io.NopCloser(strings.NewReader(`{"message":"two\nlines"}`)),
			Request:    httptest.NewRequest(http.MethodGet, "/", nil),
		}
		r.Request.Header.Set("Accept", eventStream)
		if err := explain(r); err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		isStream := r.StatusCode == http.StatusOK && r.Header.Get("Content-Type") == eventStream
		if isStream != wantEnd || wantEnd && string(text) != "event: end\ndata: two lines\n\n" {
			t.Errorf("status %d becomes %d, %q", status, r.StatusCode, text)
		}
	}
}

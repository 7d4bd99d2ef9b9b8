package connlimit

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"
)

// patient returns request limits with timeouts that no test reaches.
func patient(total, perAddr int) RequestLimits {
	return RequestLimits{Total: total, PerAddr: perAddr, Stall: time.Hour, WriteTime: time.Hour, MinRate: 1, BodyTime: time.Hour}
}

// site is a test server with request limits. Its clients state their IP address in the From header.
type site struct {
	*httptest.Server
	t       *testing.T
	limiter *Limiter
	entered chan struct{} // receives a value when a handler starts
	left    chan struct{} // receives a value when a handler returns
}

func newSite(t *testing.T, http2 bool, limits RequestLimits, h http.HandlerFunc) *site {
	s := &site{t: t, entered: make(chan struct{}, 100), left: make(chan struct{}, 100)}
	limited := Requests(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.entered <- struct{}{}
		defer func() { s.left <- struct{}{} }()
		h(w, r)
	}), limits, func(r *http.Request) net.Addr { return &net.TCPAddr{IP: net.ParseIP(r.Header.Get("From"))} })
	s.limiter = limited.(*requests).limiter
	s.Server = httptest.NewUnstartedServer(limited)
	s.EnableHTTP2 = http2
	if http2 {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	return s
}

func bothVersions(t *testing.T, test func(t *testing.T, http2 bool)) {
	t.Run("HTTP1", func(t *testing.T) { test(t, false) })
	t.Run("HTTP2", func(t *testing.T) { test(t, true) })
}

func (s *site) send(from string, body io.Reader) (*http.Response, error) {
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.URL, body)
	if err != nil {
		return nil, err
	}
	r.Header.Set("From", from)
	return s.Client().Do(r)
}

// upload starts a request whose body the test writes. The channel gets the status and text of the response.
func (s *site) upload(from string) (*io.PipeWriter, <-chan string) {
	body, w := io.Pipe()
	context.AfterFunc(s.t.Context(), func() { _ = w.Close() })
	result := make(chan string, 1)
	closable := struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader("x"), body), body}
	go func() { result <- summary(s.send(from, closable)) }()
	<-s.entered
	return w, result
}

func summary(resp *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(text)))
}

func countBody(w http.ResponseWriter, r *http.Request) {
	n, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprint(w, n)
}

func TestSlowUploadsDoNotPushOutOthers(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		s := newSite(t, http2, patient(4, 4), countBody)
		user, result := s.upload("192.0.2.1")
		var slow []<-chan string
		for range 10 {
			_, result := s.upload("192.0.2.2")
			slow = append(slow, result)
		}
		for _, result := range slow[:7] {
			if got := <-result; got != "429 "+errTooManyRequests.text {
				t.Errorf("an upload beyond the limit got %q", got)
			}
		}
		if n := s.limiter.Len(); n != 4 {
			t.Errorf("%d requests are open, want 4", n)
		}
		_, _ = user.Write(make([]byte, 1<<20))
		_ = user.Close()
		if got := <-result; got != "200 1048577" {
			t.Errorf("the oldest upload, from another address, got %q", got)
		}
	})
}

func TestStalledBodyTimesOut(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		limits := patient(4, 4)
		limits.Stall = time.Millisecond
		_, result := newSite(t, http2, limits, countBody).upload("192.0.2.1")
		if got := <-result; got != "408 "+errSlow.text {
			t.Errorf("got %q", got)
		}
	})
}

func TestBodyDeadline(t *testing.T) {
	start := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		after    time.Duration
		received int64
		want     time.Duration
	}{
		"at the start":      {0, 0, 30 * time.Second},
		"a trickle":         {29 * time.Second, 29, 30 * time.Second},
		"a slow link":       {500 * time.Second, 500 * 8000, 530 * time.Second},
		"fast, then silent": {time.Second, 5 << 20, 31 * time.Second},
		"without an end":    {599 * time.Second, 1 << 30, 10 * time.Minute},
	} {
		if got := DefaultRequestLimits().bodyDeadline(start, start.Add(c.after), c.received).Sub(start); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// TestUnreadBodyIsNotAwaited checks that the response arrives and the connection is closed, even though the
// client never sends its request body.
func TestUnreadBodyIsNotAwaited(t *testing.T) {
	refuse := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusUnauthorized) }
	ignoring := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		IgnoreBody(w, r)
		refuse(w, r)
	}))
	defer ignoring.Close()
	proxying := newSite(t, false, patient(4, 4), func(w http.ResponseWriter, r *http.Request) {
		go func() { _, _ = io.Copy(io.Discard, r.Body) }()
		refuse(w, r)
	})
	for name, s := range map[string]*httptest.Server{"IgnoreBody": ignoring, "a reader outlives the handler": proxying.Server} {
		c, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n")
		text, err := io.ReadAll(c)
		_ = c.Close()
		if err != nil || !strings.HasPrefix(string(text), "HTTP/1.1 401") {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
}

// TestStreamsDoNotCount checks that open response streams do not count against the request limit, even after
// a request with a body.
func TestStreamsDoNotCount(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		flushed, finish := make(chan struct{}), make(chan struct{})
		s := newSite(t, http2, patient(1, 1), func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.(http.Flusher).Flush()
			flushed <- struct{}{}
			<-finish
			fmt.Fprint(w, r.Context().Err())
		})
		var streams []*http.Response
		for _, body := range []string{"", "form", ""} {
			resp, err := s.send("192.0.2.1", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			<-flushed
			streams = append(streams, resp)
		}
		for range streams {
			finish <- struct{}{}
			<-s.left
		}
		for _, resp := range streams {
			if got := summary(resp, nil); got != "200 <nil>" {
				t.Errorf("got %q", got)
			}
		}
	})
}

func TestUnreadResponseTimesOut(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		limits := patient(4, 4)
		limits.WriteTime = 50 * time.Millisecond
		failed := make(chan error, 1)
		s := newSite(t, http2, limits, func(w http.ResponseWriter, _ *http.Request) {
			var err error
			for chunk, n := make([]byte, 64<<10), 0; n < 2000 && err == nil; n++ {
				_, err = w.Write(chunk)
			}
			failed <- err
		})
		if resp, err := s.send("192.0.2.1", nil); err == nil {
			defer resp.Body.Close()
		}
		if <-failed == nil {
			t.Error("all writes succeeded")
		}
	})
}

func TestHijackedConnectionDoesNotCount(t *testing.T) {
	counted := make(chan int, 1)
	s := newSite(t, false, patient(1, 1), func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		counted <- w.(*exchange).of.limiter.Len()
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\n\r\nraw")
	})
	if got := summary(s.send("192.0.2.1", nil)); got != "200 raw" {
		t.Fatalf("got %q", got)
	}
	if n := <-counted; n != 0 {
		t.Errorf("%d requests count", n)
	}
}

func TestRenewedPlaceIsDroppedLast(t *testing.T) {
	l, from := NewFair(2, 2), &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
	dropped := ""
	first := l.Add(from, func() { dropped += "first" })
	l.Add(from, func() { dropped += "second" })
	first.Renew()
	l.Add(from, func() { dropped += "third" })
	if dropped != "second" {
		t.Errorf("dropped %q", dropped)
	}
}

func TestListenerDropsIdleConnections(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Listener = Listener(s.Listener, NewFair(2, 2))
	s.Start()
	defer s.Close()
	for i := range 5 {
		c, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if _, err := bufio.NewReader(c).ReadString('\n'); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	if n := s.Listener.(*listener).limiter.Len(); n != 2 {
		t.Errorf("%d connections are open, want 2", n)
	}
}

// TestRefusalAfterContinue checks that the connection is not reset for a client that sends its whole body
// before it reads the response.
func TestRefusalAfterContinue(t *testing.T) {
	s := newSite(t, false, patient(4, 4), func(w http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1))
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})
	body := strings.NewReader("abc")
	r := httptest.NewRequest(http.MethodPost, "/", body)
	r.Header.Set("Expect", "100-continue")
	w := httptest.NewRecorder()
	s.Config.Handler.ServeHTTP(w, r)
	if w.Code != http.StatusRequestEntityTooLarge || !w.Flushed || body.Len() > 0 {
		t.Errorf("status %d, flushed: %v, %d bytes unread", w.Code, w.Flushed, body.Len())
	}
}

// TestEarlySuccessThroughProxy checks that a proxied response completes even though the client has not
// finished sending its body.
func TestEarlySuccessThroughProxy(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		behind := newSite(t, false, patient(4, 4), func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "done") })
		target, err := url.Parse(behind.URL)
		if err != nil {
			t.Fatal(err)
		}
		s := newSite(t, http2, patient(4, 4), httputil.NewSingleHostReverseProxy(target).ServeHTTP)
		_, result := s.upload("192.0.2.1")
		if got := <-result; got != "200 done" {
			t.Errorf("got %q", got)
		}
	})
}

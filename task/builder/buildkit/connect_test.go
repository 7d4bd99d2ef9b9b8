package buildkit

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func unencryptedHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

// askThrough acts as the engine, which asks for a secret through the messages of a session's stream.
func askThrough(c call, id string) (string, error) {
	client, stream := net.Pipe()
	sent := make(chan struct{})
	defer func() { <-sent }()
	defer client.Close()
	go func() {
		defer close(sent)
		_, _ = io.Copy(flushed{c.w}, &messageReader{from: stream})
	}()
	go func() {
		for message, err := c.receive(); err == nil; message, err = c.receive() {
			_, _ = io.WriteString(stream, decode(message).text(1))
		}
	}()
	transport := &http.Transport{Protocols: unencryptedHTTP2(), DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
	response, err := (&http.Client{Transport: transport}).Post("http://session"+methodSecret, "", strings.NewReader(string(framed(encode([]byte(id))))))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := readMessage(response.Body)
	return decode(answer).text(1), err
}

type flushed struct{ w http.ResponseWriter }

func (f flushed) Write(p []byte) (int, error) {
	if _, err := f.w.Write(p); err != nil {
		return 0, err
	}
	return len(p), http.NewResponseController(f.w).Flush()
}

func TestSessionOverGRPC(t *testing.T) {
	secret := strings.Repeat("sesame", 50_000) // It takes several messages.
	engine := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := call{w, r}
		got, err := askThrough(c, "key")
		if r.URL.Path != methodSession || r.Header.Get("X-Docker-Expose-Session-Uuid") != "id" || got != secret || err != nil {
			t.Errorf("%s with %v gave %d bytes: %v", r.URL.Path, r.Header, len(got), err)
		}
		c.end(statusError{codeUnknown, "finished"})
	}))
	engine.Config.Protocols = unencryptedHTTP2()
	engine.Start()
	defer engine.Close()
	conn, err := net.Dial("tcp", engine.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s := &Session{ID: "id", Secrets: map[string][]byte{"key": []byte(secret)}}
	if err := s.ServeOverGRPC(t.Context(), conn); err == nil || err.Error() != "finished" {
		t.Errorf("the session ended with %v", err)
	}
}

func TestStepThatCompletesTwice(t *testing.T) {
	var out strings.Builder
	p := NewProgress(&out)
	for _, second := range []uint64{1001, 1003} {
		started, completed := field(vertexStarted, number(1, 1000)), field(vertexCompleted, number(1, second))
		p.Show([]byte(field(fieldVertexes, field(vertexDigest, "a"), field(vertexName, "FROM"), started, completed)))
	}
	if want := "#1 FROM\n#1 DONE 1.0s\n"; out.String() != want {
		t.Errorf("got %q", &out)
	}
}

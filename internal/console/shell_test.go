package console

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// echo returns a fake shell handler that echoes its input until the input is "exit".
func echo(t *testing.T, ended chan<- struct{}) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		kind, raw, err := api.ReadFrame(r.Body)
		var options api.ExecOptions
		if err != nil || kind != api.FrameOptions || json.Unmarshal(raw, &options) != nil || options.Size != (api.Size{Height: 30, Width: 90}) {
			t.Errorf("the first frame: %q %s %v", kind, raw, err)
		}
		flush := http.NewResponseController(w)
		for {
			kind, text, err := api.ReadFrame(r.Body)
			switch {
			case err != nil:
				return
			case string(text) == "exit":
				_ = api.WriteFrameJSON(w, api.FrameResult, api.ExecResult{ExitCode: 3})
				return
			case kind == api.FrameSize:
				text = []byte("size " + string(text))
			}
			_ = api.WriteFrame(w, api.FrameStdout, text)
			_ = flush.Flush()
		}
	})
}

func openShell(t *testing.T, ended chan<- struct{}, header http.Header) (*websocket.Conn, error) {
	t.Helper()
	h, err := New(Config{API: echo(t, ended), Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	c, response, err := websocket.Dial(t.Context(), s.URL+Prefix+"tasks/t/shell/connect?height=30&width=90", &websocket.DialOptions{HTTPHeader: header})
	if err != nil && response != nil {
		_, _ = io.Copy(io.Discard, response.Body)
	}
	return c, err
}

func TestShell(t *testing.T) {
	ended := make(chan struct{})
	c, err := openShell(t, ended, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow() //nolint:errcheck // the test is over
	for _, step := range []struct {
		kind       websocket.MessageType
		send, want string
	}{
		{websocket.MessageBinary, "ls\r", "ls\r"},
		{websocket.MessageText, `{"width":80,"height":25}`, `size {"Height":25,"Width":80}`},
		{websocket.MessageBinary, "exit", "The shell has ended with exit code 3."},
	} {
		if err := c.Write(t.Context(), step.kind, []byte(step.send)); err != nil {
			t.Fatal(err)
		}
		if _, got, err := c.Read(t.Context()); err != nil || string(got) != step.want {
			t.Errorf("%s: %q, %v; want %q", step.send, got, err, step.want)
		}
	}
}

func TestShellEndsWithItsBrowser(t *testing.T) {
	ended := make(chan struct{})
	c, err := openShell(t, ended, nil)
	if err != nil {
		t.Fatal(err)
	}
	// Wait for the shell to respond first. If the browser disconnects before the shell has started, the shell
	// may be stopped in the middle of the first frame.
	if err := c.Write(t.Context(), websocket.MessageBinary, []byte("ls\r")); err != nil {
		t.Fatal(err)
	}
	if _, got, err := c.Read(t.Context()); err != nil || string(got) != "ls\r" {
		t.Fatalf("the shell answers %q, %v", got, err)
	}
	_ = c.CloseNow()
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Error("the shell goes on")
	}
}

func TestOtherSitesGetNoShell(t *testing.T) {
	if _, err := openShell(t, make(chan struct{}), http.Header{"Origin": {"http://127.0.0.1:1"}}); err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("another site: %v", err)
	}
}

func TestShellEnd(t *testing.T) {
	for _, c := range []struct {
		result string
		typed  bool
		want   string
	}{
		{`{"ExitCode":0}`, true, "The shell has ended."},
		{`{"ExitCode":127}`, true, "The shell has ended with exit code 127."},
		{`{"ExitCode":127}`, false, "The image of this task has no shell: neither bash nor sh."},
		{`{"Error":"the node is gone"}`, false, "the node is gone"},
	} {
		if got := shellEnd([]byte(c.result), c.typed); got != c.want {
			t.Errorf("%s: %q, want %q", c.result, got, c.want)
		}
	}
}

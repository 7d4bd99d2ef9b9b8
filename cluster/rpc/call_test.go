package rpc

import (
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// wire serves one endpoint without a network, and remembers the last request as other releases would see it.
type wire struct {
	endpoint Endpoint
	sent     string
}

func (c *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	c.sent = r.Method + " " + r.URL.Path + " " + string(body)
	w := httptest.NewRecorder()
	c.endpoint.Handler.ServeHTTP(w, httptest.NewRequest(r.Method, r.URL.Path, strings.NewReader(string(body))))
	return w.Result(), nil
}

func checkCall[In any, Out comparable](t *testing.T, c Call[In, Out], in In, answer func(In) Out, wantSent string) {
	t.Helper()
	w := &wire{endpoint: c.Handle(func(_ *http.Request, got In) (Out, error) { return answer(got), nil })}
	out, err := c.Ask(t.Context(), ToHost(w, "node"), in)
	if err != nil || out != answer(in) || w.sent != wantSent {
		t.Errorf("sent %q and got %v, %v; want %q and %v", w.sent, out, err, wantSent, answer(in))
	}
}

func TestCallEncodings(t *testing.T) {
	checkCall(t, Call[string, int]{Path: "/json"}, "abc", func(s string) int { return len(s) }, `POST /json "abc"`)
	checkCall(t, Call[[]byte, string]{Path: "/raw"}, []byte("abc"), func(b []byte) string { return string(b) }, "POST /raw abc")
	checkCall(t, Call[None, None]{Method: http.MethodGet, Path: "/none"}, None{}, func(None) None { return None{} }, "GET /none ")
}

func TestUnreadableCallIsRefused(t *testing.T) {
	call := Call[string, None]{Path: "/x", Unreadable: "unreadable name"}
	w := &wire{endpoint: call.Handle(func(*http.Request, string) (None, error) {
		t.Error("the handler was called")
		return None{}, nil
	})}
	for _, body := range []string{"", "7", `"` + strings.Repeat("a", MaxBody) + `"`} {
		err := Call[[]byte, None]{Path: "/x"}.Tell(t.Context(), ToHost(w, "node"), []byte(body))
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "unreadable name: ") {
			t.Errorf("a body of %d bytes: %v", len(body), err)
		}
	}
}

func TestErrorKeepsItsReason(t *testing.T) {
	want := api.NotFound(api.KindVolume, "a b\n\x7f")
	call := Call[None, None]{Path: "/x"}
	w := &wire{endpoint: call.Handle(func(*http.Request, None) (None, error) {
		return None{}, api.WithReason(errdefs.ErrNotFound.WithMessage("any text"), want)
	})}
	err := call.Tell(t.Context(), ToHost(w, "node"), None{})
	if got := api.ReasonOf(err); !errdefs.IsNotFound(err) || !reflect.DeepEqual(got, want) {
		t.Errorf("%v has the reason %+v, want %+v", err, got, want)
	}
}

package router

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

var generatedID = regexp.MustCompile(`^[0-9a-f]{12}4[0-9a-f]{3}[89ab][0-9a-f]{15}$`)

func TestRequestID(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(requestIDHeader, "from-the-task")
		_, _ = fmt.Fprint(w, r.Header[requestIDHeader], r.Header["X_request_id"])
	}))
	const own = "3f2c9a1e-7b4d-4c58-9e0a-5d6f7a8b9c0d"
	seen := map[string]bool{}
	for name, c := range map[string]struct {
		headers []string
		isKept  bool
	}{
		"none":        {},
		"well-formed": {[]string{"X-Request-Id: " + own}, true},
		"short":       {[]string{"X-Request-Id: error"}, false},
		"long":        {[]string{"X-Request-Id: " + strings.Repeat("a", 65)}, false},
		"markup":      {[]string{`X-Request-Id: <script>alert("id")</script>`}, false},
		"two":         {[]string{"X-Request-Id: " + own, "X-Request-Id: " + own}, false},
		"underscores": {[]string{"X_Request_Id: " + own}, false},
		"hop-by-hop":  {[]string{"Connection: X-Request-Id", "X-Request-Id: " + own}, false},
	} {
		// The large body takes the path through net/http on both sides.
		for _, body := range []string{"", strings.Repeat("x", 2*smallBody)} {
			resp, atTask := e.do(t, "POST", "/", body, c.headers...)
			id := e.nextEntry(t).ID
			if returned := resp.Header[requestIDHeader]; !slices.Equal(returned, []string{id}) || atTask != "["+id+"] []" {
				t.Errorf("%s: the log has %q, the client got %q, and the task got %s", name, id, returned, atTask)
			}
			if c.isKept && id != own || !c.isKept && (!generatedID.MatchString(id) || seen[id]) {
				t.Errorf("%s: the ID is %q", name, id)
			}
			seen[id] = true
		}
	}
}

func TestRequestIDWithoutATask(t *testing.T) {
	e := newEdge(t, route.Route{})
	resp, page := e.do(t, "GET", "/", "", "Accept: text/html")
	id := e.nextEntry(t).ID
	if !generatedID.MatchString(id) || resp.Header.Get(requestIDHeader) != id || !strings.Contains(page, "Request ID "+id) {
		t.Errorf("the log has %q, and the client got %v with %s", id, resp.Header, page)
	}
}

func TestRequestIDOfAWebSocket(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_ = conn.Close()
	}))
	resp, _ := e.do(t, "GET", "/", "", "Connection: Upgrade", "Upgrade: websocket")
	if entry := e.nextEntry(t); entry.Status != http.StatusSwitchingProtocols || entry.ID == "" || resp.Header.Get(requestIDHeader) != entry.ID {
		t.Errorf("the log has %+v, and the client got %v", entry, resp.Header)
	}
}

// identify gives a request its ID and logs it, with the buffers that a connection and the access log reuse.
type identify struct {
	response http.Header
	x        exchange
	log      *accessLog
}

func newIdentify(t testing.TB) *identify {
	e := newEdge(t, route.Route{})
	x := exchange{
		r: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil), client: newClient("192.0.2.1:1234", false, "80"),
		target: e.tables.now.Load().byKey[targetKey{"id-web", "web", 0}], start: time.Now(),
	}
	return &identify{response: http.Header{}, x: x, log: e.log}
}

func (i *identify) run() {
	clear(i.x.r.Header)
	clear(i.response)
	i.x.id = newRequestID(i.x.r.Header)
	i.x.returnID(i.response)
	i.log.add(&i.x, time.Millisecond)
	i.log.queue = i.log.queue[:0]
}

func TestRequestIDAndLogEntryAllocateOnce(t *testing.T) {
	if n := testing.AllocsPerRun(100, newIdentify(t).run); n != 1 {
		t.Errorf("%v allocations for each request", n)
	}
}

// BenchmarkRequestID measures the ID and the log entry of a request, apart from formatting them. Compare BenchmarkRequest.
func BenchmarkRequestID(b *testing.B) {
	b.ReportAllocs()
	for i := newIdentify(b); b.Loop(); {
		i.run()
	}
}

// BenchmarkLogEntry measures the formatting of a typical line of the access log.
func BenchmarkLogEntry(b *testing.B) {
	e := Entry{
		Time: time.Now(), ID: strings.Repeat("a", 32), Client: "192.0.2.1", Method: "GET", Host: "shop.example.com", Path: "/cart?item=1",
		Protocol: "HTTP/1.1", Status: 200, Bytes: 1024, Seconds: 0.0012, Task: strings.Repeat("t", 25), Route: "shop_web", UserAgent: "curl/8.14.1",
	}
	b.ReportAllocs()
	for line := e.appendJSON(nil); b.Loop(); {
		line = e.appendJSON(line[:0])
	}
}

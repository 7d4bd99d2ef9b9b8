package router

import (
	"fmt"
	"net/http"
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
			id := (<-e.log.queue).ID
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
	id := (<-e.log.queue).ID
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
	if entry := <-e.log.queue; entry.Status != http.StatusSwitchingProtocols || entry.ID == "" || resp.Header.Get(requestIDHeader) != entry.ID {
		t.Errorf("the log has %+v, and the client got %v", entry.Entry, resp.Header)
	}
}

// identify does all the work that a request's ID causes, with the buffers that a connection reuses.
type identify struct {
	request, response http.Header
	x                 exchange
	line              []byte
}

func newIdentify() *identify {
	return &identify{request: http.Header{}, response: http.Header{}, x: exchange{entry: new(logged)}, line: make([]byte, 0, 64)}
}

func (i *identify) run() {
	clear(i.request)
	clear(i.response)
	id := i.x.entry.id.assign(i.request)
	i.x.returnID(i.response)
	i.line = appendString(i.line[:0], id)
}

func TestRequestIDAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(100, newIdentify().run); n != 0 {
		t.Errorf("%v allocations for each request", n)
	}
}

// BenchmarkRequestID measures what an ID adds to a request, apart from writing the two headers. Compare BenchmarkRequest.
func BenchmarkRequestID(b *testing.B) {
	b.ReportAllocs()
	for i := newIdentify(); b.Loop(); {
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

package router

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// TestTunnelIsAnOpenRequest checks that a WebSocket works after the handler has returned, that draining, load balancing
// and the metrics still count it, and that it is logged once, at its end.
func TestTunnelIsAnOpenRequest(t *testing.T) {
	e := newEdge(t, route.Route{Timeout: time.Minute}, task(t, func(w http.ResponseWriter, _ *http.Request) {
		c, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(c, rw)
	}))
	returned := make(chan struct{})
	observed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e.ServeHTTP(w, r)
		close(returned)
	})
	c, err := net.Dial("tcp", e.serve(t, newFrontend(observed, nil, newConnections(4))))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(c, "GET /ws HTTP/1.1\r\nHost: web.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly ")
	in := bufio.NewReader(c)
	if resp, err := http.ReadResponse(in, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%+v, %v", resp, err)
	}
	select {
	case <-returned:
	case <-time.After(15 * time.Second):
		t.Fatal("the handler has not returned")
	}
	_, _ = io.WriteString(c, "late\n")
	const echo = "early late\n"
	if got, err := in.ReadString('\n'); got != echo {
		t.Fatalf("the task has echoed %q: %v", got, err)
	}

	table := e.tables.now.Load()
	target := table.targets[table.Routes()[0]]
	open := func() [3]int64 {
		return [3]int64{e.open.Load(), target.count.open.Load(), target.pool.now.Load().all[0].open.Load()}
	}
	if got := open(); got != [3]int64{1, 1, 1} || len(e.entries()) != 0 {
		t.Errorf("the process, the route and the task have %v open requests, and the log has %d entries", got, len(e.entries()))
	}
	_ = c.Close()
	eventually(t, "no request is open", func() bool { return open() == [3]int64{} })
	if n := len(e.entries()); n != 1 {
		t.Fatalf("the log has %d entries", n)
	}
	got := e.nextEntry(t)
	if got.Status != http.StatusSwitchingProtocols || got.Bytes != int64(len(echo)) || got.Method+" "+got.Host+got.Path != "GET web.test/ws" {
		t.Errorf("the log has %+v", got)
	}
}

package router

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// BenchmarkUpdate measures the cost of one change among 5,000 services, both in the daemon, which detects the
// change, and in the reverse proxy process.
func BenchmarkUpdate(b *testing.B) {
	now := wanted{services: make([]lb.HTTPService, 5000)}
	for i := range now.services {
		s := serviceOf(b, "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80")
		s.ID, s.Name = fmt.Sprintf("%05d", i), fmt.Sprintf("s%d", i)
		s.Labels = map[string]string{"shoal.http": s.Name + ".test"}
		now.services[i] = s
	}
	for _, what := range []string{"task", "route"} {
		b.Run(what, func(b *testing.B) {
			t := newTables(compileRoutes())
			u, _ := difference(nil, now)
			t.update(u)
			for i := 0; b.Loop(); i++ {
				next := wanted{services: slices.Clone(now.services)}
				s := &next.services[i%5000]
				if what == "task" {
					s.Backends = append(slices.Clone(s.Backends[1:]), lb.HTTPBackend{Task: fmt.Sprint(i), Addr: s.Backends[0].Addr, Port: 80})
				} else {
					s.Labels = map[string]string{"shoal.http": fmt.Sprintf("x%d.test", i)}
				}
				u, _ := difference(&now, next)
				retire(t.update(u))
				now = next
			}
		})
	}
}

// BenchmarkRequest measures requests with 1 KB responses over keep-alive connections, through shoal's reverse
// proxy and, for comparison, through the standard library's reverse proxy.
func BenchmarkRequest(b *testing.B) {
	page := make([]byte, 1024)
	at := task(b, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	e := newEdge(b, route.Route{PassHost: true}, at)
	done := make(chan struct{})
	go e.log.run(done, b.Logf)
	defer close(done)
	plain := &http.Server{Handler: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: at})}
	l := listen(b)
	go func() { _ = plain.Serve(l) }()
	defer plain.Close()
	for _, way := range []struct{ name, addr string }{{"router", e.addr}, {"httputil", l.Addr().String()}, {"direct", at}} {
		b.Run(way.name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(16)
			b.RunParallel(func(pb *testing.PB) {
				c, err := net.Dial("tcp", way.addr)
				if err != nil {
					b.Error(err)
					return
				}
				defer c.Close()
				r, request := bufio.NewReader(c), []byte("GET /page HTTP/1.1\r\nHost: web.test\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n")
				for pb.Next() {
					if _, err := c.Write(request); err != nil {
						b.Error(err)
						return
					}
					resp, err := http.ReadResponse(r, nil)
					if err != nil {
						b.Error(err)
						return
					}
					if n, err := io.Copy(io.Discard, resp.Body); n != 1024 || err != nil {
						b.Errorf("%d bytes, %v", n, err)
						return
					}
				}
			})
		})
	}
}

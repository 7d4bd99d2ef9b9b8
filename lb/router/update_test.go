package router

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// TestUpdateUnderLoad checks that a task that an update has removed receives no request that starts after the
// update, and that every request is answered.
func TestUpdateUnderLoad(t *testing.T) {
	type one struct {
		addr string
		left atomic.Int64 // when the update that removed this task returned
	}
	began := time.Now()
	var late atomic.Int64
	start := func() *one {
		o := new(one)
		o.addr = task(t, func(w http.ResponseWriter, r *http.Request) {
			at, _ := strconv.ParseInt(r.Header.Get("Began"), 10, 64)
			if left := o.left.Load(); left != 0 && at > left {
				late.Add(1)
			}
			b, _ := io.ReadAll(r.Body)
			_, _ = w.Write(b)
		})
		return o
	}
	a, b := start(), start()
	e := newEdge(t, route.Route{}, a.addr, b.addr)
	stop := make(chan struct{})
	var (
		clients sync.WaitGroup
		served  atomic.Int64
	)
	for i := range 8 {
		body := strings.Repeat("x", []int{0, 10, smallBody * 2}[i%3])
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				req, _ := http.NewRequest("POST", "http://web.test/", strings.NewReader(body))
				req.Header.Set("Began", strconv.FormatInt(int64(time.Since(began)), 10))
				resp, err := e.client.Do(req)
				if err != nil {
					t.Error(err)
					return
				}
				got, err := io.ReadAll(resp.Body)
				if _ = resp.Body.Close(); resp.StatusCode != 200 || string(got) != body || err != nil {
					t.Errorf("%d, %d bytes: %v", resp.StatusCode, len(got), err)
					return
				}
				served.Add(1)
			}
		})
	}
	for range 30 {
		next := start()
		e.set(t, b.addr, next.addr)
		a.left.Store(int64(time.Since(began)))
		a, b = b, next
		before := served.Load()
		eventually(t, "clients go on", func() bool { return t.Failed() || served.Load() > before+50 })
	}
	close(stop)
	clients.Wait()
	if late.Load() != 0 {
		t.Errorf("%d requests reached a task that had left", late.Load())
	}
}

// TestSeveralAddresses checks that removed tasks are dropped from the routes of all domains of a service.
func TestSeveralAddresses(t *testing.T) {
	s := serviceOf(t, "127.0.0.1:80")
	s.Labels = map[string]string{"shoal.http": "a.test, b.test, c.test to port 9000", "shoal.http.tls": "off"}
	tables := newTables(compileRoutes())
	tables.update(update{All: true, Set: []lb.HTTPService{s}})
	first := tables.now.Load()
	tables.update(update{Gone: []string{s.ID}})
	for r, to := range first.targets {
		if !to.pool.now.Load().ended {
			t.Errorf("requests for %s still get to the tasks", r.Rule)
		}
	}
}

// TestSourceChangeReplacesConnections changes the source range during a request. The request must succeed, and its
// connection, which has the old source address, must not be used again.
func TestSourceChangeReplacesConnections(t *testing.T) {
	during := make(chan func(), 1)
	addr := task(t, func(w http.ResponseWriter, r *http.Request) {
		(<-during)()
		_, _ = io.WriteString(w, r.RemoteAddr)
	})
	e := newEdge(t, route.Route{}, addr)
	connection := func(private bool) string {
		s := serviceOf(t, addr)
		s.PrivateSource = private
		during <- func() { retire(e.tables.update(update{Set: []lb.HTTPService{s}})) }
		resp, from := e.do(t, http.MethodGet, "/", "")
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("status %d: %s", resp.StatusCode, from)
		}
		return from
	}
	before, switching, after := connection(false), connection(true), connection(true)
	if before != switching || after == switching {
		t.Errorf("the requests came from %s, %s and %s", before, switching, after)
	}
}

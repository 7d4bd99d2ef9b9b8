package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// soakRequestEvery is the shortest interval between two requests of a client.
const soakRequestEvery = 200 * time.Millisecond

// requestKind is a set of kinds of requests.
type requestKind int

const (
	webRequests requestKind = 1 << iota
	databaseRequests

	noRequests  requestKind = 0
	allRequests             = webRequests | databaseRequests
)

// soakClient sends one request after the other.
type soakClient struct {
	name    string
	kind    requestKind
	request func() (body string, err error)

	// soakLoad.mu guards the remaining fields.
	served, excused, failed int
	lastServed              time.Time // the start of the last successful request
	lastBody                string
	lastErr                 error
}

// soakLoad runs the clients of TestSoak, and decides whether the current step excuses a failed request.
type soakLoad struct {
	t       *testing.T
	clients []*soakClient
	stop    func()

	mu        sync.Mutex
	step      string
	excused   requestKind
	unexcused map[string]int // the number of requests that failed without an excuse, by step
}

// startSoakLoad starts a client that inserts rows, and two web clients for each host. One web client opens a
// new connection to the published port for each request. The other keeps an HTTPS connection to the route.
func startSoakLoad(t *testing.T, bed *testbed.Bed, db *orders) *soakLoad {
	roots := x509.NewCertPool()
	if root := testbed.Must(t, bed.Host(0).Shoal("http", "ca")); !roots.AppendCertsFromPEM([]byte(root)) {
		t.Fatalf("no root certificate in %q", root)
	}
	l := &soakLoad{t: t, step: "before the first step", unexcused: map[string]int{}}
	l.clients = []*soakClient{{name: "database", kind: databaseRequests, request: func() (string, error) { return "", db.insert() }}}
	for _, h := range bed.Hosts() {
		l.clients = append(l.clients,
			webClient("port of "+h.Name, bed.Client().HTTP(), url(h, "8080")),
			webClient("route of "+h.Name, browser(t, bed.Client(), h, roots, true), "https://shop.test/"),
		)
	}
	for _, c := range l.clients {
		testbed.Eventually(t, patience, func() error {
			_, err := c.request()
			return err
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, c := range l.clients {
		clients.Go(func() { l.run(ctx, c) })
	}
	l.stop = func() {
		cancel()
		clients.Wait()
	}
	t.Cleanup(l.stop)
	return l
}

func webClient(name string, c *http.Client, page string) *soakClient {
	c.Timeout = flowTime
	return &soakClient{name: name, kind: webRequests, request: func() (string, error) {
		resp, err := c.Get(page)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err == nil && (resp.StatusCode != http.StatusOK || !strings.HasPrefix(string(body), "version ")) {
			err = fmt.Errorf("status %s: %q", resp.Status, body)
		}
		return string(body), err
	}}
}

func (l *soakLoad) run(ctx context.Context, c *soakClient) {
	tick := time.NewTicker(soakRequestEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		body, err := c.request()
		l.record(c, began, body, err)
	}
}

// record counts the result of a request. A step ends only after each client has been served again, so no
// request that a fault has affected can end after its step.
func (l *soakLoad) record(c *soakClient, began time.Time, body string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.lastErr = err
	switch {
	case err == nil:
		c.served++
		c.lastServed, c.lastBody = began, body
	case l.excused&c.kind != 0:
		c.excused++
	default:
		c.failed++
		l.unexcused[l.step]++
		if l.unexcused[l.step] <= 3 { // A lasting outage must not flood the output.
			l.t.Errorf("%s: the request of %s to the %s failed: %v", l.step, began.Format("15:04:05.000"), c.name, err)
		}
	}
}

func (l *soakLoad) beginStep(title string, excused requestKind) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.excused = title, excused
}

func (l *soakLoad) endStep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.excused = "after "+l.step, noRequests
}

// servedSince returns an error unless each client has completed a request that began after the given time, and
// the web clients got the given page.
func (l *soakLoad) servedSince(since time.Time, page string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.clients {
		if c.lastServed.Before(since) {
			return fmt.Errorf("the %s has not answered since %s; last error: %v", c.name, c.lastServed.Format(time.TimeOnly), c.lastErr)
		}
		if c.kind == webRequests && c.lastBody != page {
			return fmt.Errorf("the %s serves %q, want %q", c.name, c.lastBody, page)
		}
	}
	return nil
}

// failures returns the number of requests that have failed so far, with or without an excuse.
func (l *soakLoad) failures(kind requestKind) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.clients {
		if c.kind == kind {
			n += c.excused + c.failed
		}
	}
	return n
}

// report prints the results of the clients, which must have stopped.
func (l *soakLoad) report() {
	var table strings.Builder
	fmt.Fprintf(&table, "%-12s %8s %16s %20s\n", "client", "served", "failed, excused", "failed, not excused")
	for _, c := range l.clients {
		fmt.Fprintf(&table, "%-12s %8d %16d %20d\n", c.name, c.served, c.excused, c.failed)
	}
	l.t.Logf("requests:\n%s", &table)
	for _, step := range slices.Sorted(maps.Keys(l.unexcused)) {
		l.t.Errorf("%s: %d requests failed", step, l.unexcused[step])
	}
}

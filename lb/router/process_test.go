package router

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// processArg is the argument that makes the test binary run as the reverse proxy process.
const processArg = "router-process"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == processArg {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		err := Serve(ctx, os.Args[2], func(f string, args ...any) { fmt.Fprintf(os.Stderr, "router: "+f+"\n", args...) })
		if err != nil && !errors.Is(err, http.ErrServerClosed) {
			fmt.Fprintln(os.Stderr, "router:", err)
			os.Exit(1)
		}
		return
	}
	nettest.IsolatePorts()
	os.Exit(m.Run())
}

// node is a daemon's Router together with its separate reverse proxy process.
type node struct {
	*Router
	plain, secure string
	ca            *authority
	change        lb.Change
	stop          func()
}

// daemon starts a Router. Its reverse proxy process runs until the test ends.
func daemon(t *testing.T, old *node) *node {
	t.Helper()
	n := &node{ca: newAuthority(t)}
	c := Config{
		Dir:     filepath.Join(t.TempDir(), strings.Repeat("long", 30)), // longer than the maximum length of a Unix socket path
		Command: []string{"/proc/self/exe", processArg}, Certificates: n.ca, Ask: func(string) {}, Log: zaptest.NewLogger(t),
		Plain: free(t), Secure: free(t),
	}
	if old != nil {
		c.Dir, c.Plain, c.Secure = old.cfg.Dir, old.plain, old.secure
	}
	n.Router, n.plain, n.secure = New(c), c.Plain, c.Secure
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() {
		if err := n.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	n.stop = func() { cancel(); run.Wait() }
	t.Cleanup(func() { // Wait for all processes, because replaced processes write their logs to the directory until they exit.
		eventually(t, "all processes end", func() bool {
			left := processes(t, n)
			for _, pid := range left {
				_ = syscall.Kill(pid, syscall.SIGKILL) // The process may have just exited.
			}
			return len(left) == 0
		})
	})
	t.Cleanup(func() {
		if err := n.Clear(context.Background()); err != nil {
			t.Error(err)
		}
		n.stop()
	})
	return n
}

func free(t *testing.T) string {
	l := listen(t)
	defer l.Close()
	return l.Addr().String()
}

// web returns a service that is routed at web.test, on both the HTTP and the HTTPS port.
func web(t *testing.T, tasks ...string) lb.HTTPService {
	s := serviceOf(t, tasks...)
	s.Labels = map[string]string{"shoal.http": "web.test", "shoal.http.tls": "off"}
	return s
}

func (n *node) set(t *testing.T, s ...lb.HTTPService) {
	t.Helper()
	n.change.Table.HTTP = s
	if err := n.Apply(t.Context(), n.change); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, c *http.Client) string {
	t.Helper()
	resp, err := c.Get("http://web.test/")
	if err != nil {
		t.Error(err)
		return ""
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Error(err)
	}
	return fmt.Sprintf("%d %s", resp.StatusCode, strings.TrimSpace(string(b)))
}

// TestProcess checks that the reverse proxy process starts with the first routed service, keeps running when
// the daemon stops, is restarted if it is killed, and exits when the last routed service is removed.
func TestProcess(t *testing.T) {
	n := daemon(t, nil)
	a, b := task(t, says("a")), task(t, says("b"))
	client := clientTo(t, n.plain, nil)
	n.set(t, web(t, a))
	if got := get(t, client); got != "200 a" {
		t.Fatal(got)
	}
	n.set(t, web(t, b))
	if got := get(t, client); got != "200 b" {
		t.Errorf("after an update: %s", got)
	}
	if s, err := n.Stats(t.Context()); err != nil || len(s) != 1 || s[0].Requests[2] != 2 {
		t.Errorf("%+v, %v", s, err)
	}
	before := processes(t, n)
	n.stop()
	if got := get(t, client); got != "200 b" {
		t.Errorf("without a daemon: %s", got)
	}
	next := daemon(t, n)
	next.set(t, web(t, a))
	if got, now := get(t, client), processes(t, n); got != "200 a" || len(now) != 1 || now[0] != before[0] {
		t.Errorf("with the next daemon: %s, processes %v, then %v", got, before, now)
	}
	if err := syscall.Kill(before[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	eventually(t, "there is another process", func() bool {
		resp, err := client.Get("http://web.test/")
		if err != nil {
			return false
		}
		return resp.Body.Close() == nil && resp.StatusCode == 200
	})
	client.CloseIdleConnections() // The process would wait a minute for another request on the connection.
	alone := web(t, a)
	alone.Labels = map[string]string{"traefik.http.middlewares.gzip.compress": "true"}
	next.set(t, alone) // This service has no route.
	eventually(t, "the process ends", func() bool { return len(processes(t, n)) == 0 })
	if _, err := net.Dial("tcp", n.plain); err == nil {
		t.Error("the port is open without services")
	}
}

// processes returns the PIDs of a node's reverse proxy processes.
func processes(t *testing.T, n *node) (pids []int) {
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range all {
		if b, _ := os.ReadFile(file); strings.Contains(string(b), processArg+"\x00"+n.cfg.Dir) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// TestUpgradeOfTheProcess checks that a daemon of a different build replaces the reverse proxy process
// without disturbing clients' open connections and requests.
func TestUpgradeOfTheProcess(t *testing.T) {
	n := daemon(t, nil)
	release := make(chan struct{})
	at := task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			w.(http.Flusher).Flush()
			<-release
		}
		_, _ = io.Copy(w, io.MultiReader(strings.NewReader("ok "), strings.NewReader(r.Header.Get("X-Forwarded-For"))))
	})
	n.set(t, web(t, at))
	patient := clientTo(t, n.plain, nil)
	long, err := patient.Get("http://web.test/long")
	if err != nil {
		t.Fatal(err)
	}
	defer long.Body.Close()
	var (
		clients sync.WaitGroup
		served  atomic.Int64
		stop    = make(chan struct{})
	)
	for range 4 {
		client := clientTo(t, n.plain, nil)
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				resp, err := client.Post("http://web.test/", "", strings.NewReader("x"))
				if err != nil {
					t.Error(err)
					return
				}
				b, err := io.ReadAll(resp.Body)
				if _ = resp.Body.Close(); resp.StatusCode != 200 || string(b) != "ok 127.0.0.1" || err != nil {
					t.Errorf("%d %s: %v", resp.StatusCode, b, err)
					return
				}
				served.Add(1)
			}
		})
	}
	more := func() {
		before := served.Load()
		eventually(t, "clients are served", func() bool { return t.Failed() || served.Load() > before+200 })
	}
	more()
	old, last := processes(t, n), n
	for i := range 3 {
		last.stop()
		next := daemon(t, n)
		next.build = fmt.Sprint("build", i)
		next.set(t, web(t, at))
		more()
		last = next
	}
	eventually(t, "only the newest process and the one with an open request are there", func() bool {
		now := processes(t, n)
		return len(now) == 2 && slices.Contains(now, old[0])
	})
	close(release)
	if b, err := io.ReadAll(long.Body); !strings.HasPrefix(string(b), "ok") || err != nil {
		t.Errorf("a request that began before: %q, %v", b, err)
	}
	patient.CloseIdleConnections()
	close(stop)
	clients.Wait()
	eventually(t, "the old process ends", func() bool { return len(processes(t, n)) == 1 })
}

// TestTakenPorts checks that the reverse proxy does not take ports that other programs use, reports the
// conflict, and binds the ports once they are free.
func TestTakenPorts(t *testing.T) {
	n := daemon(t, nil)
	other, err := net.Listen("tcp", n.plain)
	if err != nil {
		t.Fatal(err)
	}
	n.set(t, web(t, task(t, says("ok"))))
	if got, err := n.Differs(); err != nil || !strings.Contains(got, fmt.Sprintf("(pid %d)", os.Getpid())) {
		t.Errorf("%q, %v", got, err)
	}
	_ = other.Close()
	n.change.Table.WebPorts = []lb.WebPort{{Service: "traefik", Port: 443}}
	n.set(t, n.change.Table.HTTP...)
	if got, err := n.Differs(); err != nil || !strings.Contains(got, "service traefik publishes port 443 itself") {
		t.Errorf("%q, %v", got, err)
	}
	if c, err := net.Dial("tcp", n.plain); err == nil {
		_ = c.Close()
		t.Error("the router answers in place of the service that publishes its port")
	}
	n.change.Table.WebPorts = nil
	n.set(t, n.change.Table.HTTP...)
	eventually(t, "both ports are open", func() bool { got, err := n.Differs(); return got == "" && err == nil })
	if got := get(t, clientTo(t, n.plain, nil)); got != "200 ok" {
		t.Error(got)
	}
}

// TestCertificatesOfTheDaemon checks that the reverse proxy process requests certificates from the daemon
// over its socket, and waits for a daemon that is still starting.
func TestCertificatesOfTheDaemon(t *testing.T) {
	first := daemon(t, nil)
	first.stop()
	n := &node{ca: first.ca, Router: New(first.cfg), plain: first.plain, secure: first.secure}
	ctx, cancel := context.WithCancel(t.Context())
	var run sync.WaitGroup
	defer run.Wait()
	defer cancel()
	time.AfterFunc(300*time.Millisecond, func() { run.Go(func() { _ = n.Run(ctx) }) })
	s := web(t, task(t, says("ok")))
	s.Labels = map[string]string{"shoal.http": "web.test"}
	n.set(t, s)
	conn, err := tls.Dial("tcp", n.secure, &tls.Config{RootCAs: n.ca.roots, ServerName: "web.test"})
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	resp, err := clientTo(t, n.plain, nil).Get("http://web.test/x?y")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(n.secure)
	if _ = resp.Body.Close(); resp.StatusCode != 308 || resp.Header.Get("Location") != "https://web.test:"+port+"/x?y" {
		t.Errorf("%d %v", resp.StatusCode, resp.Header)
	}
}

// TestUpgradeWithHTTP2 checks that replacing the reverse proxy process does not disturb HTTP/2 clients that
// send many requests over one connection.
func TestUpgradeWithHTTP2(t *testing.T) {
	n := daemon(t, nil)
	s := web(t, task(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, "%d %s", len(b), r.Header.Get("X-Forwarded-Proto"))
	}))
	s.Labels = map[string]string{"shoal.http": "web.test"}
	n.set(t, s)
	client, stop := clientTo(t, n.secure, n.ca.roots), make(chan struct{})
	var (
		clients sync.WaitGroup
		served  atomic.Int64
	)
	for range 8 {
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				resp, err := client.Post("https://web.test/", "", strings.NewReader(strings.Repeat("x", 20000)))
				if err != nil {
					t.Error(err)
					return
				}
				b, err := io.ReadAll(resp.Body)
				if _ = resp.Body.Close(); resp.ProtoMajor != 2 || string(b) != "20000 https" || err != nil {
					t.Errorf("%s %d %s: %v", resp.Proto, resp.StatusCode, b, err)
					return
				}
				served.Add(1)
			}
		})
	}
	last := n
	for i := range 3 {
		before := served.Load()
		eventually(t, "clients are served", func() bool { return t.Failed() || served.Load() > before+100 })
		last.stop()
		next := daemon(t, n)
		next.ca.copy(n.ca)
		next.build = fmt.Sprint("two", i)
		next.set(t, s)
		last = next
	}
	before := served.Load()
	eventually(t, "clients are served", func() bool { return t.Failed() || served.Load() > before+100 })
	close(stop)
	clients.Wait()
}

// TestUpgradeWhileAsleep replaces the reverse proxy process while a request waits for the first task of a
// service that is scaled to zero. The request must be answered through the new process, which knows the task.
func TestUpgradeWhileAsleep(t *testing.T) {
	n := daemon(t, nil)
	s := web(t)
	s.Labels["shoal.http"], s.Labels["shoal.http.strip"] = "web.test/a", "true"
	s.Sleeper = &lb.Sleeper{Service: s.ID}
	n.set(t, s)
	got := make(chan string)
	go func() {
		resp, err := clientTo(t, n.plain, nil).Post("http://web.test/a/a", "", strings.NewReader("body"))
		if err != nil {
			got <- err.Error()
			return
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		got <- string(b)
	}()
	eventually(t, "the request waits", func() bool {
		all, err := n.Stats(t.Context())
		return err == nil && all[0].Open == 1
	})
	n.stop()
	next := daemon(t, n)
	next.build = "next"
	next.set(t, s)
	s.Backends = serviceOf(t, task(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, "%s %s", r.URL.Path, b)
	})).Backends
	next.set(t, s)
	if s := <-got; s != "/a body" {
		t.Error(s)
	}
}

// TestDifference checks that only the services that have changed are sent to the reverse proxy process.
func TestDifference(t *testing.T) {
	many := func() []lb.HTTPService {
		out := make([]lb.HTTPService, 5000)
		for i := range out {
			out[i] = lb.HTTPService{
				Service:  route.Service{ID: fmt.Sprintf("%05d", i), Labels: map[string]string{"shoal.http": "x"}},
				Backends: []lb.HTTPBackend{{Task: "t", Addr: netip.MustParseAddr("10.0.0.1"), Port: 80}},
			}
		}
		return out
	}
	old, now := wanted{services: many()}, wanted{services: many()}
	if _, any := difference(&old, now); any {
		t.Error("equal tables differ")
	}
	now.services[7].Backends[0].Task = "u"
	now.services[8].Labels["shoal.http"] = "y"
	now.services = append(now.services[:20], now.services[21:]...)
	now.services = append(now.services, lb.HTTPService{Service: route.Service{ID: "z"}})
	u, _ := difference(&old, now)
	if len(u.Set) != 3 || u.Set[0].ID != "00007" || u.Set[1].ID != "00008" || u.Set[2].ID != "z" || len(u.Gone) != 1 || u.Gone[0] != "00020" || u.All {
		t.Errorf("%+v", u)
	}
}

// TestStalledProcess checks that a change does not count as applied if it times out. The proxy process still
// has the old tasks then, so they must not be stopped yet.
func TestStalledProcess(t *testing.T) {
	n := daemon(t, nil)
	n.set(t, web(t, task(t, says("a"))))
	pid := processes(t, n)[0]
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the process is stopped", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return err == nil && strings.Contains(string(stat), ") T ")
	})
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	next := web(t, task(t, says("b")))
	n.change.Table.HTTP = []lb.HTTPService{next}
	if err := n.Apply(ctx, n.change); err == nil {
		t.Error("Apply succeeded although the proxy process has not got the change")
	}
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	n.set(t, next)
	if got := get(t, clientTo(t, n.plain, nil)); got != "200 b" {
		t.Errorf("after the process continued: %s", got)
	}
}

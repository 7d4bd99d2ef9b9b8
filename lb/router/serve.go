package router

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/lb/route"
)

const (
	// controlFD is the file descriptor of the control socket, which the proxy process inherits from the daemon.
	controlFD = 3
	// drainTime is how long a replaced proxy process keeps serving its open requests. WebSocket connections
	// can stay open for a long time.
	drainTime = 4 * time.Hour
	// lingerTime is how long a replaced proxy process waits for another request on idle keep-alive connections.
	lingerTime = time.Minute
	// beginTime is how long a new proxy process waits for its first list of services from the daemon.
	beginTime  = time.Minute
	headerTime = 15 * time.Second
	// clientIdleTime is the idle timeout for client connections. It is longer than the idle timeout of common
	// load balancers, because the load balancer must close the connection first.
	clientIdleTime = 3 * time.Minute
	maxRequestHead = 60 << 10 // net/http adds 4 KB to this limit.
	// endTime is how long open requests may continue after the proxy process is told to stop.
	endTime = 10 * time.Second
)

// Serve runs the proxy process. It serves requests until it is told to stop, or until a newer process has
// taken over its sockets and its last request has finished. The daemon starts the process with dir as the
// last argument of Config.Command.
func Serve(ctx context.Context, dir string, complain func(format string, args ...any)) error {
	return serve(ctx, dir, complain, compileRoutes())
}

// process holds the state of a running proxy process.
type process struct {
	dir      directory
	complain func(format string, args ...any)
	handler  *handler
	ports    *ports
	certs    *certificates
	frontend *frontend
	requests *net.UnixListener // accepts requests forwarded by the proxy processes that this process replaced
	retired  chan struct{}     // closed when a newer process has replaced this process
	api      chan string       // api receives the path of the daemon's API socket when this process starts to accept clients.

	mu    sync.Mutex // serializes configuration updates
	began bool       // the process has started to accept clients
}

func silent() *log.Logger { return log.New(io.Discard, "", 0) }

func serve(ctx context.Context, path string, complain func(string, ...any), compile func([]route.Service) routes) error {
	signal.Ignore(unix.SIGPIPE) // The proxy process can outlive the process that reads its log output.
	tuneGC()
	// Use only half of the CPUs and leave the others to tasks. A request also costs a third less CPU time
	// when fewer threads wake each other to handle it.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS((runtime.NumCPU() + 1) / 2)
	}
	file := os.NewFile(controlFD, "control")
	control, err := net.FileListener(file)
	if err != nil {
		return fmt.Errorf("the reverse proxy process must be started by the daemon, which passes the control socket to it: %w", err)
	}
	_ = file.Close() // The listener has its own duplicate of the file descriptor.
	dir, err := openDirectory(path)
	if err != nil {
		return err
	}
	defer dir.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	daemon := newDaemonClient(dir)
	defer daemon.close()
	conns := newConnections(maxConnections())
	p := &process{dir: dir, complain: complain, certs: newCertificates(daemon.certificate), retired: make(chan struct{}), api: make(chan string, 1)}
	p.handler = &handler{
		tables: newTables(compile), succeeded: make(chan struct{}), log: newAccessLog(path), ask: newServiceWaker(ctx, daemon.task).requestWake,
		held: newHeldRequests(maxConnections()),
		challenge: func(r *http.Request, host, token string) string {
			// All clients with an unknown address count as one client.
			from, _ := netip.ParseAddrPort(r.RemoteAddr)
			// Ignore errors: the service may answer the ACME challenge itself.
			text, _ := daemon.challenge(r.Context(), net.TCPAddrFromAddrPort(from), host, token)
			return text
		},
	}
	p.handler.daemon = toDaemon(dir)
	p.handler.sessions.ask = daemon.session
	p.frontend = newFrontend(p.handler, p.handler.succeeded, conns)
	p.frontend.front = &p.handler.proxies
	p.frontend.api = newAPITunnel(p.handler, dir)
	tickets := p.certs.config()
	p.ports = &ports{serve: func(l net.Listener, secure bool) {
		if secure {
			p.frontend.accept(l, tickets)
		} else {
			p.frontend.accept(l, nil)
		}
	}}

	var background sync.WaitGroup
	defer background.Wait()
	logged := make(chan struct{})
	background.Go(func() { p.handler.log.run(logged, complain) })
	defer close(logged)
	defer cancel()
	background.Go(p.frontend.run)
	background.Go(func() { rotateTicketKeys(ctx, dir, tickets, complain) })
	background.Go(func() { p.ports.retry(ctx.Done()) })
	background.Go(func() { p.closeIdleConnections(ctx) })
	background.Go(func() {
		select {
		case <-ctx.Done():
		case api := <-p.api:
			if api != "" && abandoned(ctx, dir, api, daemonCheck) {
				complain("the reverse proxy is stopping: the daemon that is now running does not manage its routes")
				cancel()
			}
		}
	})
	controls := &http.Server{Handler: p.control(), ErrorLog: silent()}
	background.Go(func() { _ = controls.Serve(control) })
	defer controls.Close()

	idle := time.AfterFunc(beginTime, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.began {
			complain("the daemon did not send the list of services: the daemon may have exited")
			cancel()
		}
	})
	defer idle.Stop()
	select {
	case <-p.retired:
		_ = controls.Close()
		p.drain(ctx, conns)
	case <-ctx.Done():
		end, cancel := context.WithTimeout(context.Background(), endTime)
		defer cancel()
		p.ports.close()
		p.frontend.shutdown(end) // Requests that are still open after the timeout are aborted.
	}
	return p.frontend.server.Close()
}

func newServer(h http.Handler, state func(net.Conn, http.ConnState)) *http.Server {
	s := &http.Server{
		Handler: h, ConnState: state, ErrorLog: silent(), Protocols: new(http.Protocols),
		ReadHeaderTimeout: headerTime, IdleTimeout: clientIdleTime, MaxHeaderBytes: maxRequestHead,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: 250},
		ConnContext: withConn,
		// As in the fast path, only the size limits the number of header values.
		MaxHeaderValueCount: maxRequestHead,
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// control returns the handler for the control requests that the daemon sends to the proxy process.
func (p *process) control() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /update", func(w http.ResponseWriter, r *http.Request) {
		var u update
		err := json.NewDecoder(r.Body).Decode(&u)
		if err == nil {
			err = p.update(r.Context(), u)
		}
		answer(w, p.ports.refusals(), err)
	})
	mux.HandleFunc("POST /certificates", func(w http.ResponseWriter, r *http.Request) {
		var all api.TLSCertificates
		err := json.NewDecoder(r.Body).Decode(&all)
		if err == nil {
			p.certs.routes.set(all, p.complain)
		}
		answer(w, nil, err)
	})
	mux.HandleFunc("GET /problems", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.ports.refusals(), nil) })
	mux.HandleFunc("GET /open", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.ports.numbers(), nil) })
	mux.HandleFunc("GET /stats", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.handler.tables.now.Load().stats(), nil) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, api.ProxyStatus{Started: true, InRotation: p.handler.health.isInRotation(time.Now())}, nil)
	})
	mux.HandleFunc("POST /traffic", func(w http.ResponseWriter, r *http.Request) {
		var q api.RouteQuestion
		err := json.NewDecoder(r.Body).Decode(&q)
		answer(w, p.handler.tables.now.Load().traffic(q, time.Now()), err)
	})
	// A wait request returns when the list of port problems changes. The connection breaks when the proxy
	// process exits.
	mux.HandleFunc("GET /wait", func(w http.ResponseWriter, r *http.Request) {
		known := r.FormValue("known")
		for strings.Join(p.ports.refusals(), "; ") == known {
			select {
			case <-r.Context().Done():
				return
			case <-poll.Next(retryPorts):
			}
		}
		answer(w, p.ports.refusals(), nil)
	})
	return mux
}

// update applies a configuration change. After it returns, no new request goes to a task that was removed.
func (p *process) update(ctx context.Context, u update) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.began && !u.All {
		return errors.New("the reverse proxy process has just started and needs the full list of services")
	}
	if u.AppLogins != nil {
		p.handler.sessions.set(*u.AppLogins)
	}
	left := p.handler.tables.update(u)
	p.certs.set(withConsole(p.handler.tables.now.Load().Hosts(), u.Console))
	p.handler.console.Store(&u.Console)
	p.handler.proxies.set(u.Proxies)
	p.handler.health.outOfService.Store(u.OutOfService)
	_, port, _ := net.SplitHostPort(u.Ports[1].Addr)
	p.handler.secure.Store(&port)
	retire(left)
	if p.began {
		p.ports.set(u.Ports)
		return nil
	}
	if err := p.begin(ctx, u.Ports); err != nil {
		return err
	}
	p.api <- u.API
	return nil
}

// begin starts to accept clients. If a previous proxy process is running, begin takes over its listeners.
func (p *process) begin(ctx context.Context, want [2]port) error {
	err := takeFrom(ctx, p.dir, func(from handoverState) (err error) {
		if p.requests, err = p.dir.listen(requestsSocket); err != nil {
			return err
		}
		go func() { _ = newServer(serveForwarded(p.handler), nil).Serve(p.requests) }()
		p.certs.unpack(from.certs)
		p.ports.adopt(from.listeners)
		p.ports.set(want)
		return nil
	})
	if err != nil {
		return err
	}
	p.began = true
	handover, err := p.dir.listen(handoverSocket)
	if err != nil {
		return err
	}
	go p.handOver(handover)
	return nil
}

// handOver waits for a replacement proxy process and passes the listeners and certificates to it.
func (p *process) handOver(l *net.UnixListener) {
	defer l.Close()
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			p.complain("wait for a replacement proxy process: %v", err)
			return
		}
		taken := false
		err = giveTo(c, p.ports.listeners, p.certs.pack, func() {
			taken = true
			_ = p.requests.Close() // Close this socket first, so that the requests that this process forwards do not loop back to it.
			p.handler.succeed(forwardToReplacement(p.dir))
			p.ports.close()
		})
		if taken {
			close(p.retired)
			return
		}
		p.complain("%v", err)
	}
}

// drain waits for open client requests to finish. On keep-alive connections, the next response tells the
// client that the connection is closing.
func (p *process) drain(ctx context.Context, conns *connections) {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	linger := time.AfterFunc(lingerTime, func() { p.frontend.shutdown(ctx) })
	defer linger.Stop()
	notify.Until(ctx, 50*time.Millisecond, func() bool {
		// Open requests may have been forwarded by the previous proxy process, so they have no client
		// connection in this process.
		return !conns.any() && p.handler.open.Load() == 0
	})
}

// closeIdleConnections periodically closes idle connections to tasks.
func (p *process) closeIdleConnections(ctx context.Context) {
	for now := range poll.Every(ctx, unusedTime) {
		for _, t := range p.handler.tables.now.Load().byKey {
			m := t.pool.now.Load()
			for _, b := range m.all {
				if m.sleeper == nil {
					b.wires.closeBefore(now.Add(-idleTime))
				} else if b.open.Load() == 0 {
					b.closeIdle()
				}
			}
		}
	}
}

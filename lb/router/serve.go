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
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"shoal/internal/notify"
	"shoal/lb/route"
)

const (
	// controlFD is the control socket, which the process inherits from the daemon.
	controlFD = 3
	// drainTime is how long a process with a successor finishes requests. WebSockets may take long.
	drainTime = 4 * time.Hour
	// lingerTime is how long it waits for the next request of clients that keep a connection.
	lingerTime = time.Minute
	// beginTime is how long it waits for its first services.
	beginTime  = time.Minute
	headerTime = 15 * time.Second
	// clientIdleTime is longer than that of common load balancers, which must close first.
	clientIdleTime = 3 * time.Minute
	maxRequestHead = 60 << 10 // to which net/http adds 4 KB
	// endTime bounds the open requests when the process is told to end.
	endTime = 10 * time.Second
)

// Serve is the process: it answers requests until it is told to end, or a newer process has
// taken over its sockets and its last request has ended. The daemon starts it, with dir as the
// last argument of Config.Command.
func Serve(ctx context.Context, dir string, complain func(format string, args ...any)) error {
	return serve(ctx, dir, complain, compileRoutes())
}

// process has the parts of a running Serve.
type process struct {
	dir      directory
	complain func(format string, args ...any)
	handler  *handler
	ports    *ports
	certs    *certificates
	frontend *frontend
	requests *net.UnixListener // of processes whose successor this is
	retired  chan struct{}     // closed when this one has a successor
	api      chan string       // gets update.API once this one accepts clients

	mu    sync.Mutex // orders updates
	began bool       // it accepts clients
}

func silent() *log.Logger { return log.New(io.Discard, "", 0) }

func serve(ctx context.Context, path string, complain func(string, ...any), compile func([]route.Service) routes) error {
	signal.Ignore(unix.SIGPIPE) // this process outlives the reader of its log
	// Little is kept between requests, so the heap is small, and would be collected all the time.
	debug.SetGCPercent(400)
	// Tasks need the other processors. Also, a request costs a third less if fewer threads wake
	// each other for it.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS((runtime.NumCPU() + 1) / 2)
	}
	file := os.NewFile(controlFD, "control")
	control, err := net.FileListener(file)
	if err != nil {
		return fmt.Errorf("the router's process is started by the daemon, which passes its control socket: %w", err)
	}
	_ = file.Close() // the listener has a copy
	dir, err := openDirectory(path)
	if err != nil {
		return err
	}
	defer dir.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	daemon := newAsker(dir)
	defer daemon.close()
	conns := newConnections(maxConnections())
	p := &process{dir: dir, complain: complain, certs: newCertificates(daemon.certificate), retired: make(chan struct{}), api: make(chan string, 1)}
	p.handler = &handler{
		tables: newTables(compile), succeeded: make(chan struct{}), log: newAccessLog(path), ask: newAlarm(ctx, daemon.task).ring,
		challenge: func(r *http.Request, host, token string) string {
			from, _ := netip.ParseAddrPort(r.RemoteAddr)                                         // clients with an unknown address count as one
			text, _ := daemon.challenge(r.Context(), net.TCPAddrFromAddrPort(from), host, token) // a service may have an answer of its own
			return text
		},
	}
	p.handler.daemon = toDaemon(dir)
	p.frontend = newFrontend(p.handler, p.handler.succeeded, conns)
	p.frontend.front = &p.handler.proxies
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
	background.Go(func() { keepTickets(ctx, dir, tickets, complain) })
	background.Go(func() { p.ports.retry(ctx.Done()) })
	background.Go(func() { p.tidy(ctx) })
	background.Go(func() {
		select {
		case <-ctx.Done():
		case api := <-p.api:
			if api != "" && abandoned(ctx, dir, api, daemonCheck) {
				complain("HTTP routes are no longer served: the daemon that runs now does not know them")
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
			complain("the daemon sent no services: it may have ended")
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
		p.frontend.shutdown(end) // what is left then is cut off
	}
	return p.frontend.server.Close()
}

func newServer(h http.Handler, state func(net.Conn, http.ConnState)) *http.Server {
	s := &http.Server{
		Handler: h, ConnState: state, ErrorLog: silent(), Protocols: new(http.Protocols),
		ReadHeaderTimeout: headerTime, IdleTimeout: clientIdleTime, MaxHeaderBytes: maxRequestHead,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: 250},
		ConnContext: withConn,
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// control answers the daemon.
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
	mux.HandleFunc("GET /problems", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.ports.refusals(), nil) })
	mux.HandleFunc("GET /open", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.ports.numbers(), nil) })
	mux.HandleFunc("GET /stats", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.handler.tables.now.Load().stats(), nil) })
	// wait is answered when the process changes ports, and breaks off when it ends.
	mux.HandleFunc("GET /wait", func(w http.ResponseWriter, r *http.Request) {
		known, tick := r.FormValue("known"), time.NewTicker(retryPorts)
		defer tick.Stop()
		for strings.Join(p.ports.refusals(), "; ") == known {
			select {
			case <-r.Context().Done():
				return
			case <-tick.C:
			}
		}
		answer(w, p.ports.refusals(), nil)
	})
	return mux
}

// update applies a change. When it returns, no new request goes to a task that has left.
func (p *process) update(ctx context.Context, u update) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.began && !u.All {
		return errors.New("the process has just begun, and needs all services")
	}
	left := p.handler.tables.update(u)
	p.certs.set(withConsole(p.handler.tables.now.Load().Hosts(), u.Console))
	p.handler.console.Store(&u.Console)
	p.handler.proxies.set(u.Proxies)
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

// begin accepts clients, in place of the process of before if there is one.
func (p *process) begin(ctx context.Context, want [2]port) error {
	err := takeFrom(ctx, p.dir, func(from handed) (err error) {
		if p.requests, err = p.dir.listen(requestsSocket); err != nil {
			return err
		}
		go func() { _ = newServer(passedOn(p.handler), nil).Serve(p.requests) }()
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

// handOver waits for a successor.
func (p *process) handOver(l *net.UnixListener) {
	defer l.Close()
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			p.complain("wait for a successor: %v", err)
			return
		}
		taken := false
		err = giveTo(c, p.ports.listeners, p.certs.pack, func() {
			taken = true
			_ = p.requests.Close() // first: its requests must not come back
			p.handler.succeed(passOn(p.dir))
			p.ports.close()
		})
		if taken {
			close(p.retired)
			return
		}
		p.complain("%v", err)
	}
}

// drain finishes what clients have begun. Those that keep a connection learn with their next
// response that it ends.
func (p *process) drain(ctx context.Context, conns *connections) {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	linger := time.AfterFunc(lingerTime, func() { p.frontend.shutdown(ctx) })
	defer linger.Stop()
	notify.Until(ctx, 50*time.Millisecond, func() bool {
		return !conns.any() && p.handler.open.Load() == 0 // the latter may be of the process before, and have no connection here
	})
}

// tidy closes connections to tasks that nobody has used for a while.
func (p *process) tidy(ctx context.Context) {
	for now := range notify.Every(ctx, unusedTime) {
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

package daemon

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/fake"
)

// simWorker is a simulated worker node. It uses the real task worker and session code with a simulated
// container engine. Its host can be disconnected, crashed and restarted.
type simWorker struct {
	w      *simWorld
	id     string
	engine *simEngine
	busy   atomic.Bool // an injected fault is in progress

	mu    sync.Mutex
	cut   bool
	ways  map[*simWay]bool // open connections to managers
	guess int              // index of the next manager to ask for the leader
	hint  string           // ID of the reported leader
	stop  func()           // stops the worker's daemon
}

func newSimWorker(w *simWorld, id string) *simWorker {
	n := &simWorker{w: w, id: id, ways: map[*simWay]bool{}}
	n.engine = newSimEngine(w, id, func(taskID string, running bool) {
		if w.holders != nil {
			w.holders.record(n, taskID, running)
		}
	})
	return n
}

// start starts the simulated worker's daemon.
func (n *simWorker) start() {
	ctx, cancel := context.WithCancel(context.Background())
	outbox := session.NewOutbox()
	config := task.Config{Executor: n.engine, Report: outbox.Report}
	if n.w.holders != nil {
		n.withLeases(ctx, &config, outbox.Renew)
	}
	worker := task.New(config)
	client := session.NewClient(session.ClientConfig{
		Outbox: outbox,
		Leader: n.leader,
		Moved:  func(id, _ string) { n.mu.Lock(); n.hint = id; n.mu.Unlock() },
		Apply:  func(_ context.Context, s *api.NodeState) error { worker.Set(s); return nil },
		Online: worker.Online,
		Log:    zap.NewNop(),
	})
	worker.Online(false)
	h := session.Hello{Addr: simAddr(n.id), DataPath: "10.0.0." + strings.TrimPrefix(n.id, "w"), Features: api.Features()}
	var runs sync.WaitGroup
	runs.Go(func() {
		docker.WatchHealth(ctx, n.engine, nil, zap.NewNop(), func(w docker.EngineStatus) {
			describeEngine(&h, w)
			client.Hello(h)
		})
	})
	runs.Go(func() { _ = worker.Run(ctx) })
	runs.Go(func() { _ = client.Run(ctx) })
	n.stop = func() { cancel(); runs.Wait() }
}

// restart simulates an upgrade of the daemon: containers keep running.
func (n *simWorker) restart() {
	n.stop()
	n.start()
}

// crash stops the simulated host with its daemon and containers, and restarts the host after the duration back.
func (n *simWorker) crash(back time.Duration) {
	n.stop()
	n.engine.Away()
	n.engine.Machine().Reboot()
	n.engine.endAll()
	_ = n.w.sleep(context.Background(), back)
	n.engine.Back()
	n.start()
}

// unplug disconnects the host from the network for the duration d. The host's containers keep running.
func (n *simWorker) unplug(d time.Duration) {
	n.mu.Lock()
	n.cut = true
	for way := range n.ways {
		way.reset()
	}
	n.mu.Unlock()
	_ = n.w.sleep(context.Background(), d)
	n.mu.Lock()
	n.cut = false
	n.mu.Unlock()
}

// leader returns a connection to the manager that was last reported as the leader. If no leader was reported,
// it tries the next manager.
func (n *simWorker) leader(context.Context) (session.Transport, string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	id := n.hint
	n.hint = ""
	if id == "" {
		n.guess++
		id = n.w.order[n.guess%len(n.w.order)].id
	}
	l := n.w.hosts[id].alive()
	if n.cut || l == nil {
		return nil, "", sim.ErrReset
	}
	return &simWay{from: n, to: l}, "http://" + id, nil
}

// simWay is a simulated connection that carries one session between a worker and a manager.
type simWay struct {
	from *simWorker
	to   *simLife

	mu   sync.Mutex
	ends []func(error)
}

// RoundTrip returns as soon as the manager starts its response. The request and response bodies then continue
// to stream.
func (s *simWay) RoundTrip(req *http.Request) (*http.Response, error) {
	n := s.from
	n.mu.Lock()
	n.ways[s] = true
	n.mu.Unlock()
	ctx, cancel := context.WithCancel(req.Context())
	down, w := io.Pipe()
	up, r := io.Pipe()
	out := &simAnswer{way: s, ctx: ctx, pipe: w, up: up, header: http.Header{}, begun: make(chan struct{})}
	s.onEnd(func(err error) {
		cancel()
		_ = w.CloseWithError(err)
		_ = up.CloseWithError(err)
	})
	stop := context.AfterFunc(s.to.ctx, s.reset)
	n.w.rest.Go(func() {
		_, err := io.Copy(pausedWriter{r, func() error { return n.gate(ctx, "") }}, req.Body)
		_ = r.CloseWithError(err)
	})
	n.w.rest.Go(func() {
		in := req.Clone(ctx)
		in.Header.Set(simNodeHeader, n.id)
		in.Body = up
		s.to.m.sessions.ServeHTTP(out, in)
		out.begin(http.StatusOK)
		s.end(io.EOF)
		_ = req.Body.Close()
		stop()
		n.mu.Lock()
		delete(n.ways, s)
		n.mu.Unlock()
	})
	select {
	case <-out.begun:
		return &http.Response{StatusCode: out.status, Header: out.header, Body: down, Request: req}, nil
	case <-ctx.Done():
		s.end(ctx.Err())
		return nil, ctx.Err()
	}
}

// pausedWriter blocks writes while a worker's daemon is paused.
type pausedWriter struct {
	io.Writer
	gate func() error
}

func (w pausedWriter) Write(p []byte) (int, error) {
	if err := w.gate(); err != nil {
		return 0, err
	}
	return w.Writer.Write(p)
}

// Upgrade implements session.Transport.
func (s *simWay) Upgrade(req *http.Request) (*http.Response, error) {
	defer context.AfterFunc(req.Context(), func() { s.end(req.Context().Err()) })()
	body, w := io.Pipe()
	longer := req.Clone(context.WithoutCancel(req.Context()))
	longer.Body = body
	resp, err := s.RoundTrip(longer)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		return resp, err
	}
	for head := []byte{}; !bytes.HasSuffix(head, []byte("\r\n\r\n")); {
		b := make([]byte, 1)
		if _, err := io.ReadFull(resp.Body, b); err != nil {
			return nil, err
		}
		head = append(head, b...)
	}
	resp.Body = simStream{resp.Body, w}
	return resp, nil
}

// simStream is the worker's side of the session.
type simStream struct {
	io.ReadCloser
	*io.PipeWriter
}

func (s simStream) Close() error { return errors.Join(s.ReadCloser.Close(), s.PipeWriter.Close()) }

const simNodeHeader = "Sim-Node"

// simIdentify returns the node ID from a request header without verifying it, in place of certificate authentication.
func simIdentify(r *http.Request) (string, error) {
	if id := r.Header.Get(simNodeHeader); id != "" {
		return id, nil
	}
	return "", errors.New("no certificate")
}

func (s *simWay) onEnd(f func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends = append(s.ends, f)
}

func (s *simWay) reset() { s.end(sim.ErrReset) }

func (s *simWay) end(err error) {
	s.mu.Lock()
	ends := s.ends
	s.ends = nil
	s.mu.Unlock()
	for _, f := range ends {
		f(err)
	}
}

// simAnswer is the HTTP response writer on the manager's side of a simulated session.
type simAnswer struct {
	way    *simWay
	ctx    context.Context
	pipe   *io.PipeWriter
	up     *io.PipeReader
	header http.Header
	status int
	once   sync.Once
	begun  chan struct{}
}

func (a *simAnswer) begin(status int) { a.once.Do(func() { a.status = status; close(a.begun) }) }

func (a *simAnswer) Header() http.Header    { return a.header }
func (a *simAnswer) WriteHeader(status int) { a.begin(status) }
func (a *simAnswer) FlushError() error      { return nil }

// Hijack implements http.Hijacker.
func (a *simAnswer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	a.begin(http.StatusSwitchingProtocols)
	conn := simConn{simAnswer: a}
	return conn, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)), nil
}

// simConn is the hijacked connection of a simulated session.
type simConn struct {
	*simAnswer
	net.Conn
}

func (c simConn) Read(p []byte) (int, error)  { return c.up.Read(p) }
func (c simConn) Write(p []byte) (int, error) { return c.simAnswer.Write(p) }
func (c simConn) Close() error                { return errors.Join(c.up.Close(), c.pipe.Close()) }
func (c simConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
func (c simConn) SetReadDeadline(t time.Time) error  { return c.simAnswer.SetReadDeadline(t) }
func (c simConn) SetWriteDeadline(t time.Time) error { return c.simAnswer.SetWriteDeadline(t) }

// Write sends data to the worker. It blocks while the manager's host is paused.
func (a *simAnswer) Write(p []byte) (int, error) {
	a.begin(http.StatusOK)
	if err := a.way.from.w.net.Gate(a.ctx, a.way.to.h.id); err != nil {
		return 0, err
	}
	return a.pipe.Write(p)
}

// SetReadDeadline is only used to end a session.
func (a *simAnswer) SetReadDeadline(time.Time) error {
	return a.up.CloseWithError(io.ErrUnexpectedEOF)
}

// SetWriteDeadline is only used to end a session.
func (a *simAnswer) SetWriteDeadline(time.Time) error {
	return a.pipe.CloseWithError(io.ErrUnexpectedEOF)
}

// simEngine is a simulated container engine. The part of the image name before the first dash determines how
// a container behaves, for example whether it crashes.
type simEngine struct {
	*fake.Engine
	w *simWorld

	mu     sync.Mutex
	images map[string]string // image names by task ID
	tasks  map[string]string // task IDs by container ID
}

func newSimEngine(w *simWorld, id string, runs func(taskID string, running bool)) *simEngine {
	return &simEngine{
		Engine: fake.New(fake.Config{
			Description: swarm.NodeDescription{Hostname: id, Resources: swarm.Resources{NanoCPUs: 4e9, MemoryBytes: 4 << 30}},

			Pull: 50 * time.Millisecond, Create: 100 * time.Millisecond, Start: 200 * time.Millisecond, Stop: 300 * time.Millisecond,
			Runs: runs,
		}),
		w: w, images: map[string]string{}, tasks: map[string]string{},
	}
}

func fateOf(image string) string {
	fate, _, _ := strings.Cut(image, "-")
	return fate
}

func imageOf(a *api.Assignment) string {
	image, _, _ := strings.Cut(a.Revision.Spec.TaskTemplate.ContainerSpec.Image, ":")
	return image
}

func (e *simEngine) Pull(ctx context.Context, a *api.Assignment, note func(string)) error {
	if fateOf(imageOf(a)) == "stuck" {
		<-ctx.Done()
		return ctx.Err()
	}
	return e.Engine.Pull(ctx, a, note)
}

func (e *simEngine) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id string, warnings []api.Note, err error) {
	if fateOf(imageOf(a)) == "rejected" {
		return "", nil, errors.New("No such image")
	}
	id, warnings, err = e.Engine.Create(ctx, s, a)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.images[a.Task.ID], e.tasks[id] = imageOf(a), a.Task.ID
	return id, warnings, err
}

func (e *simEngine) Start(ctx context.Context, id string) error {
	if err := e.Engine.Start(ctx, id); err != nil {
		return err
	}
	e.mu.Lock()
	taskID := e.tasks[id]
	fate := fateOf(e.images[taskID])
	e.mu.Unlock()
	code, after := 0, 2*time.Second
	switch fate {
	case "crash":
		code = 1
	case "late":
		code, after = 1, 12*time.Second
	case "done":
	default:
		return nil
	}
	e.w.rest.Go(func() {
		_ = e.w.sleep(e.w.over, after)
		e.end(taskID, code)
	})
	return nil
}

// end makes a task's container exit with the given code, if the container is still running.
func (e *simEngine) end(taskID string, code int) {
	if c := e.Container(taskID); c != nil && c.Phase == task.Running {
		e.Exit(taskID, code)
	}
}

func (e *simEngine) all() (ids []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.images {
		ids = append(ids, id)
	}
	return ids
}

func (e *simEngine) endAll() {
	for _, id := range e.all() {
		e.end(id, 137)
	}
}

// running returns the tasks whose containers run.
func (e *simEngine) running() map[string]bool {
	ids := map[string]bool{}
	for _, id := range e.all() {
		if c := e.Container(id); c != nil && c.Phase == task.Running {
			ids[id] = true
		}
	}
	return ids
}

// withWorkers adds n worker nodes to the simulated cluster. The managers do not run tasks.
func (w *simWorld) withWorkers(n int) {
	synctest.Wait()
	lead := w.leader().alive()
	for i := range n {
		w.workers = append(w.workers, newSimWorker(w, "w"+string(rune('1'+i))))
	}
	err := lead.m.store.Update(context.Background(), func(tx *store.Tx) error {
		for _, h := range w.order {
			m, _ := tx.Nodes.Get(h.id)
			m = api.Clone(m)
			m.Spec.Availability = swarm.NodeAvailabilityDrain
			m.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now())
			if err := tx.Put(m); err != nil {
				return err
			}
		}
		for _, n := range w.workers {
			node := &api.Node{Meta: api.Meta{ID: n.id}, Role: swarm.NodeRoleWorker, Addr: simAddr(n.id), Features: api.Features()}
			node.Spec.Role, node.Spec.Availability = swarm.NodeRoleWorker, swarm.NodeAvailabilityActive
			if err := tx.Put(node); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	for _, n := range w.workers {
		n.start()
	}
}

package engine

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/task/docker"
)

const testImage = "app:1"

// testHost is a started engine that has testImage, with a client and a record of the engine's events.
type testHost struct {
	*Engine
	t      *testing.T
	client *client.Client

	recordMu sync.Mutex
	recorded []Event
}

func startTestHost(t *testing.T, cfg Config) *testHost {
	h := &testHost{t: t}
	cfg.Hostname = "node1"
	cfg.Root = filepath.Join(t.TempDir(), "docker")
	cfg.Observe = func(event Event) {
		h.recordMu.Lock()
		defer h.recordMu.Unlock()
		h.recorded = append(h.recorded, event)
	}
	h.Engine = New(cfg)
	h.images.add(Image{Tags: []string{testImage}, ExposedPorts: []string{"80/tcp"}})
	h.must(h.Start())
	t.Cleanup(h.Stop)
	return h
}

// newSocketHost returns a host with short real delays, and the real executor on its socket.
func newSocketHost(t *testing.T, kernel *Kernel) (*testHost, *docker.Engine) {
	dir, err := os.MkdirTemp("", "engine") // The path of t.TempDir can be too long for a socket.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "docker.sock")
	t.Setenv(client.EnvOverrideHost, "unix://"+socket)
	h := startTestHost(t, Config{Socket: socket, Latency: time.Millisecond, Kernel: kernel})
	h.connect(client.WithHost("unix://" + socket))
	executor := docker.New(docker.Config{Host: "unix://" + socket, FilesDir: filepath.Join(dir, "files"), ContainerNetwork: h.Engine})
	t.Cleanup(func() { h.must(executor.Close()) })
	return h, executor
}

// newPipeHost returns a host whose client connects in memory, for tests on the clock of synctest.
func newPipeHost(t *testing.T) *testHost {
	h := startTestHost(t, Config{})
	listener := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: h.Handler()}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { h.must(server.Close()) })
	h.connect(client.WithHost("tcp://engine.invalid:2375"), client.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: listener.dial}}))
	return h
}

func (h *testHost) connect(options ...client.Opt) {
	var err error
	h.client, err = client.NewClientWithOpts(options...)
	h.must(err)
	h.t.Cleanup(func() { h.must(h.client.Close()) })
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

func (h *testHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *testHost) wantError(err, kind error, text string) {
	h.t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		h.t.Errorf("got error %v, want one of kind %q with the text %q", err, kind, text)
	}
}

// observed returns the events of some kinds.
func (h *testHost) observed(kinds ...Kind) []Event {
	h.recordMu.Lock()
	defer h.recordMu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.recorded), func(event Event) bool { return !slices.Contains(kinds, event.Kind) })
}

func (h *testHost) tryCreate(name, app string, host container.HostConfig) (string, error) {
	config := &container.Config{Image: testImage, Env: []string{AppVariable + "=" + app}}
	made, err := h.client.ContainerCreate(h.t.Context(), config, &host, nil, nil, name)
	return made.ID, err
}

func (h *testHost) tryStart(id string) error {
	return h.client.ContainerStart(h.t.Context(), id, container.StartOptions{})
}

func (h *testHost) run(app string, host container.HostConfig) string {
	h.t.Helper()
	id, err := h.tryCreate("", app, host)
	h.must(err)
	h.must(h.tryStart(id))
	return id
}

func (h *testHost) state(id string) *container.State {
	h.t.Helper()
	in, err := h.client.ContainerInspect(h.t.Context(), id)
	h.must(err)
	return in.State
}

// eventually waits in real time for a condition.
func (h *testHost) eventually(what string, holds func() bool) {
	h.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			h.t.Fatalf("timeout while waiting until %s", what)
		}
	}
}

func withVolume(name string) container.HostConfig {
	return container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: name, Target: "/data"}}}
}

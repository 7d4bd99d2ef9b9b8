package world

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/internal/test/simulation/simnet"
)

const (
	// stopTimeout is how long systemd waits for a service to exit before it kills the service.
	stopTimeout = 90 * time.Second
	// restartDelay is how long the service manager waits before it restarts a daemon that has failed.
	restartDelay = time.Second
)

// process is one run of a host's daemon.
type process struct {
	host   *Host
	net    *simnet.Process
	cancel context.CancelFunc
	ended  chan struct{}
	killed atomic.Bool
	paused atomic.Pointer[chan struct{}] // closed when the pause ends; nil unless the daemon is paused
	pauses faultCount
	store  atomic.Pointer[store.Store]
	raft   atomic.Pointer[cluster.Raft]

	mu          sync.Mutex
	api, engine *socket
}

// StartDaemon starts the daemon, if the host has power.
func (h *Host) StartDaemon() {
	h.changing.Lock()
	defer h.changing.Unlock()
	if h.IsOn() {
		h.startDaemon()
	}
}

func (h *Host) startDaemon() {
	if h.faults.daemon.holds() || h.process.Load() != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{host: h, net: h.net.NewProcess(), cancel: cancel, ended: make(chan struct{})}
	h.process.Store(p)
	if !h.noEngine.Load() {
		p.connectEngine()
	}
	cfg := daemon.Config{
		DataDir:    h.DataDir,
		Socket:     h.Socket,
		DockerHost: "unix://" + h.dockerSocket(),
		DataPlane:  "nft",
		Build:      build.Of("simulated", "", ""),
	}
	h.world.Tracef("%s: the daemon starts", h.Name)
	go func() {
		err := daemon.RunOn(ctx, cfg, p.platform(), p.logger())
		close(p.ended)
		if ctx.Err() == nil {
			h.restartFailed(p, err)
		}
	}()
}

// restartFailed restarts a daemon that has exited without being asked to, as its systemd unit would.
func (h *Host) restartFailed(p *process, err error) {
	h.world.Tracef("%s: the daemon has exited: %v", h.Name, err)
	h.world.Reach("event: a daemon exited")
	p.disconnect()
	time.Sleep(restartDelay)
	h.changing.Lock()
	defer h.changing.Unlock()
	if h.process.CompareAndSwap(p, nil) {
		h.startDaemon()
	}
}

// StopDaemon stops the daemon as SIGTERM does, and returns when it has exited.
func (h *Host) StopDaemon() {
	h.changing.Lock()
	defer h.changing.Unlock()
	p := h.process.Load()
	if p == nil {
		return
	}
	h.world.Tracef("%s: the daemon is stopped", h.Name)
	p.resume()
	p.stop()
	p.disconnect()
	h.process.Store(nil)
}

// KillDaemon ends the daemon as SIGKILL does. The daemon has no effect on anything after the call begins, but
// the call takes as long as the daemon's goroutines need to end. A commit hook must use CrashDaemon instead.
func (h *Host) KillDaemon() {
	h.changing.Lock()
	defer h.changing.Unlock()
	h.world.Tracef("%s: the daemon is killed", h.Name)
	h.killDaemon(func() {})
}

// CrashDaemon is KillDaemon for code that runs on a goroutine of the daemon itself, and starts the next
// daemon after a delay.
func (h *Host) CrashDaemon(restartAfter time.Duration) {
	p := h.process.Load()
	if p == nil {
		return
	}
	p.pause()
	go func() {
		h.KillDaemon()
		time.Sleep(restartAfter)
		h.StartDaemon()
	}()
	p.wait()
}

// killDaemon kills the daemon, if it runs, and calls alsoEnds at the same moment. Goroutines cannot be killed.
// So the daemon is cut off from everything and told to stop, and what it writes to its data directory while
// it stops is undone.
func (h *Host) killDaemon(alsoEnds func()) {
	p := h.process.Load()
	if p == nil {
		alsoEnds()
		return
	}
	p.pause()
	time.Sleep(time.Nanosecond) // Virtual time advances only when all goroutines wait, so nothing is writing files afterward.
	saved := filepath.Join(h.dir, "saved")
	Must(CopyTree(h.DataDir, saved))
	alsoEnds()
	p.disconnect()
	p.stop()
	h.process.Store(nil)
	Must(h.onFullDisk(func() error { return replaceTree(saved, h.DataDir) }))
	Must(os.RemoveAll(saved))
}

// stop cancels the daemon's context, and waits until the daemon has returned.
func (p *process) stop() {
	p.cancel()
	select {
	case <-p.ended:
	case <-time.After(stopTimeout):
		p.host.world.Violationf("shutdown", "the daemon of %s has not exited %s after it was told to stop", p.host.Name, stopTimeout)
	}
}

// disconnect closes everything that the daemon has open, and makes all its later calls fail.
func (p *process) disconnect() {
	p.killed.Store(true)
	p.net.Kill()
	p.disconnectEngine()
	p.mu.Lock()
	if p.api != nil {
		p.api.cut()
	}
	p.mu.Unlock()
	p.resume()
}

// DaemonResponds reports whether the daemon runs and is not paused.
func (h *Host) DaemonResponds() bool {
	p := h.process.Load()
	return p != nil && !p.killed.Load() && p.paused.Load() == nil
}

// PauseDaemon stops the daemon as SIGSTOP does, except that its timers still fire.
func (h *Host) PauseDaemon() {
	if p := h.process.Load(); p != nil {
		h.world.Tracef("%s: the daemon is paused", h.Name)
		p.pause()
	}
}

// ResumeDaemon ends a pause.
func (h *Host) ResumeDaemon() {
	if p := h.process.Load(); p != nil && p.paused.Load() != nil {
		h.world.Tracef("%s: the daemon resumes", h.Name)
		p.resume()
	}
}

func (p *process) pause() {
	over := make(chan struct{})
	if !p.killed.Load() && p.paused.CompareAndSwap(nil, &over) {
		p.net.Pause()
	}
}

func (p *process) resume() {
	if over := p.paused.Swap(nil); over != nil {
		p.net.Resume()
		close(*over)
	}
}

// wait blocks while the daemon is paused, and reports whether the daemon is still alive.
func (p *process) wait() bool {
	for over := p.paused.Load(); over != nil; over = p.paused.Load() {
		<-*over
	}
	return !p.killed.Load()
}

// dockerSocket returns the socket at which the daemon reaches the engine.
func (h *Host) dockerSocket() string { return filepath.Join(h.dir, "docker.sock") }

func (p *process) connectEngine() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killed.Load() {
		return
	}
	socket, err := listen(p.host.dockerSocket())
	Must(err)
	p.engine = socket
	go func() { _ = http.Serve(pausingListener{socket, p}, p.host.Engine.Handler()) }() // Serve returns when the socket is cut.
}

func (p *process) disconnectEngine() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.engine != nil {
		p.engine.cut()
		p.engine = nil
	}
}

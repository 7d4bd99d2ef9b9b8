package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"
)

// Config configures an Engine.
type Config struct {
	Hostname string
	// Root is the engine's data directory, like /var/lib/docker.
	Root string
	// Socket is the path of the Unix socket that Start listens on. If it is "", only Handler serves the API.
	Socket string
	// Sandbox is the directory outside of which no bind mount's source is created or written to, because these
	// are real files of the machine. It defaults to the parent of Root.
	Sandbox string
	Seed    uint64
	// Latency is the average time that it takes to create a container. The durations of the other operations
	// are multiples of it. It defaults to 50 ms.
	Latency time.Duration
	// Kernel gets the files in /proc and /sys/fs/cgroup of the running containers. If it is nil, containers have no
	// metrics and cannot be frozen.
	Kernel *Kernel
	// Observe is called for each Event, without the engine's lock. It may be called concurrently, and may be nil.
	Observe func(Event)
}

// Engine is a simulated Docker Engine together with the containers that it runs.
type Engine struct {
	cfg    Config
	mux    *http.ServeMux
	images *imageStore
	events eventLog

	// mu guards everything below, and all containers. It must be released with unlock, which reports events.
	mu       sync.Mutex
	pending  []Event
	random   *rand.Rand
	dockerd  *dockerd      // dockerd is nil while the engine is stopped.
	unhung   chan struct{} // unhung is closed by Unhang. It is nil unless the engine hangs.
	lastPID  int           // lastPID is used only without a Kernel.
	lastPort int

	containers []*instance // The oldest container is first.
	// names maps container names to IDs. As in Docker, a name is taken before its container can be found.
	names    map[string]string
	execs    map[string]*execution
	volumes  map[string]*volume.Volume
	networks []*network.Inspect
}

// dockerd is one run of the engine, from Start to Stop.
type dockerd struct {
	ctx          context.Context
	cancel       context.CancelFunc
	server       *http.Server
	shuttingDown bool
}

// New returns an engine that has not been started.
func New(cfg Config) *Engine {
	cfg.Latency = cmp.Or(cfg.Latency, 50*time.Millisecond)
	cfg.Sandbox = cmp.Or(cfg.Sandbox, filepath.Dir(cfg.Root))
	host := fnv.New64a()
	_, _ = host.Write([]byte(cfg.Hostname)) // Writing to a hash cannot fail.
	e := &Engine{
		cfg:     cfg,
		random:  rand.New(rand.NewPCG(cfg.Seed, host.Sum64())),
		names:   map[string]string{},
		execs:   map[string]*execution{},
		volumes: map[string]*volume.Volume{},
	}
	e.images = newImageStore(imageStoreConfig{Hostname: cfg.Hostname, InUse: e.usesImage, Publish: e.events.publish})
	e.networks = e.predefinedNetworks()
	e.mux = e.routes()
	return e
}

// Start starts the engine. Images, volumes, networks and stopped containers from an earlier run are still there.
func (e *Engine) Start() error {
	e.mu.Lock()
	defer e.unlock()
	if e.dockerd != nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Join(e.cfg.Root, "volumes"), 0o701); err != nil {
		return fmt.Errorf("create the engine's data directory: %w", err)
	}
	d := &dockerd{server: &http.Server{Handler: e.Handler(), ErrorLog: log.New(io.Discard, "", 0)}}
	if e.cfg.Socket != "" {
		if err := os.Remove(e.cfg.Socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the engine's old socket: %w", err)
		}
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: e.cfg.Socket, Net: "unix"})
		if err != nil {
			return fmt.Errorf("listen on the engine's socket: %w", err)
		}
		// The listener may be closed after the next Start, and must not remove the new socket then.
		listener.SetUnlinkOnClose(false)
		go func() { _ = d.server.Serve(listener) }() // Serve returns an error when Stop closes the server.
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	e.dockerd = d
	for _, c := range slices.Clone(e.containers) {
		if c.host.AutoRemove && c.exits > 0 {
			e.destroy(c, true)
		}
	}
	e.forgetMissingVolumes()
	return nil
}

// exitLost is the exit code of a container that was running when its engine or its host crashed.
const exitLost = 255

// Stop ends the engine abruptly. Connections close without an answer, and all containers exit with code 255.
func (e *Engine) Stop() {
	e.mu.Lock()
	defer e.unlock()
	e.stop()
}

func (e *Engine) stop() {
	d := e.dockerd
	if d == nil {
		return
	}
	e.dockerd = nil
	d.cancel()
	_ = d.server.Close() // An error would only say that the listener was closed already.
	e.unhang()
	for _, c := range e.containers {
		e.exit(c, exitLost)
	}
	clear(e.execs)
	e.events.clear()
}

// Shutdown ends the engine as "systemctl stop docker" does, and returns when it has ended. The engine refuses new
// requests and stops each container with its stop signal and grace period. Open event streams report the exits.
func (e *Engine) Shutdown() {
	e.mu.Lock()
	defer e.unlock()
	d := e.dockerd
	if d == nil {
		return
	}
	d.shuttingDown = true
	e.unhang()
	var stops sync.WaitGroup
	for _, c := range e.containers {
		stops.Go(func() {
			e.mu.Lock()
			defer e.unlock()
			// These calls fail only if Stop has ended the engine in the meantime.
			if e.awaitStart(d.ctx, c) == nil {
				_ = e.stopGracefully(d.ctx, c, c.stopSignal(), c.gracePeriod())
			}
		})
	}
	e.unlocked(stops.Wait)
	if e.work(d.ctx, 1) == nil {
		e.stop()
	}
}

// Hang makes new and running requests block until Unhang is called. Containers keep running.
func (e *Engine) Hang() {
	e.mu.Lock()
	defer e.unlock()
	if e.unhung == nil && e.dockerd != nil {
		e.unhung = make(chan struct{})
	}
}

// Unhang lets requests continue. As in Docker, a change is carried out even if its client has left.
func (e *Engine) Unhang() {
	e.mu.Lock()
	defer e.unlock()
	e.unhang()
}

func (e *Engine) unhang() {
	if e.unhung != nil {
		close(e.unhung)
		e.unhung = nil
	}
}

// newID returns the ID of a new object. It depends on the time too, so that an engine that replaces another with the
// same seed does not repeat that engine's IDs.
func (e *Engine) newID() string {
	sum := sha256.Sum256(fmt.Append(nil, e.random.Uint64(), time.Now().UnixNano()))
	return hex.EncodeToString(sum[:])
}

func (e *Engine) usesImage(imageID string) bool {
	e.mu.Lock()
	defer e.unlock()
	return slices.ContainsFunc(e.containers, func(c *instance) bool { return c.imageID == imageID })
}

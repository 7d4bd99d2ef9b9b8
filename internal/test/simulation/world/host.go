package world

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/simnet"
)

// diskSize is the size of a host's disk. Memory is only used for what is written.
const diskSize = 20 << 30

// Host is a machine with Docker Engine and a shoal daemon. Its methods may be called in any state, and do
// nothing if the host is in the requested state already.
type Host struct {
	Name   string
	Addr   netip.Addr
	Engine *engine.Engine
	// Disk is a file system that holds DataDir and the engine's data.
	Disk    string
	DataDir string
	Socket  string // the daemon's API socket
	// Mesh is what the daemon has set up in the kernel and in the reverse proxy.
	Mesh   *Mesh
	System System

	world      *World
	dir        string
	net        *simnet.Host
	leases     *leaseHost
	clockError atomic.Int64

	changing sync.Mutex // held while the host starts or stops something, which can take time
	process  atomic.Pointer[process]
	off      atomic.Bool
	noEngine atomic.Bool
	booted   atomic.Pointer[time.Time]
	outsider atomic.Bool
	isClone  atomic.Bool

	unplugged atomic.Bool
	faults    faultCounts
}

// AddHost adds a host that is switched off and has empty disks. Hosts are named h1, h2 and so on.
func (w *World) AddHost() *Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	number := len(w.hosts) + 1
	h := &Host{Name: fmt.Sprint("h", number), Addr: netip.AddrFrom4([4]byte{198, 18, 0, byte(number)}), world: w}
	h.dir = filepath.Join(w.cfg.Dir, h.Name)
	h.Disk, h.Socket = filepath.Join(h.dir, "disk"), filepath.Join(h.dir, "shoal.sock")
	h.DataDir = filepath.Join(h.Disk, "shoal")
	Must(mountMemory(h.Disk, diskSize))
	h.net = w.Net.AddHost(h.Name, h.Addr)
	h.Engine = engine.New(engine.Config{
		Hostname: h.Name,
		Root:     filepath.Join(h.Disk, "docker"),
		Sandbox:  w.cfg.Dir,
		Seed:     w.cfg.Seed + uint64(number),
		Kernel:   w.kernel,
		Observe:  h.observeEngine,
	})
	h.Mesh = &Mesh{host: h}
	h.leases = &leaseHost{host: h}
	h.off.Store(true)
	h.noEngine.Store(true)
	w.hosts = append(w.hosts, h)
	return h
}

func (h *Host) observeEngine(event engine.Event) {
	for _, hook := range h.world.Hooks.Engine {
		hook(h, event)
	}
}

// runDir returns the directory that takes the place of /run on this host.
func (h *Host) runDir() string { return filepath.Join(h.dir, "run") }

// PowerOn boots the host, and starts its engine and its daemon, unless the host is unplugged or a fault keeps it off.
func (h *Host) PowerOn() {
	h.changing.Lock()
	defer h.changing.Unlock()
	if h.IsUnplugged() || h.faults.power.holds() || !h.off.Swap(false) {
		return
	}
	h.world.Tracef("%s boots", h.Name)
	h.booted.Store(new(time.Now()))
	Must(mountMemory(h.runDir(), 0))
	h.net.PowerOn()
	h.startEngine()
	h.startDaemon()
}

// PowerOff cuts the host's power. Its disk keeps everything that was written, whether or not it was synced.
func (h *Host) PowerOff() {
	h.changing.Lock()
	defer h.changing.Unlock()
	if h.off.Swap(true) {
		return
	}
	h.world.Tracef("%s loses power", h.Name)
	h.killDaemon(func() {
		h.net.PowerOff()
		h.stopEngine()
		h.leases.killWatchdog()
		h.Mesh.reset()
	})
	Must(unix.Unmount(h.runDir(), unix.MNT_DETACH))
}

// ShutDown switches the host off as systemd does: the engine stops its containers, and then the daemon stops.
func (h *Host) ShutDown() {
	h.world.Tracef("%s shuts down", h.Name)
	h.Engine.Shutdown()
	h.StopEngine()
	h.StopDaemon()
	h.PowerOff()
}

// IsOn reports whether the host has power.
func (h *Host) IsOn() bool { return !h.off.Load() }

// StartEngine starts Docker Engine, if the host has power.
func (h *Host) StartEngine() {
	h.changing.Lock()
	defer h.changing.Unlock()
	if h.IsOn() {
		h.startEngine()
	}
}

func (h *Host) startEngine() {
	if h.faults.engine.holds() || !h.noEngine.Swap(false) {
		return
	}
	Must(h.Engine.Start())
	if p := h.process.Load(); p != nil {
		p.connectEngine()
	}
}

// StopEngine stops Docker Engine, and with it all containers.
func (h *Host) StopEngine() {
	h.changing.Lock()
	defer h.changing.Unlock()
	h.stopEngine()
}

func (h *Host) stopEngine() {
	if h.noEngine.Swap(true) {
		return
	}
	if p := h.process.Load(); p != nil {
		p.disconnectEngine()
	}
	h.Engine.Stop()
}

// Node returns the cluster's node object for this host, or nil. If the host has joined several times, it
// returns the newest one.
func (h *Host) Node() *api.Node {
	var newest *api.Node
	for node := range h.world.State().Nodes.All() {
		if node.Description.Hostname == h.Name && (newest == nil || node.CreatedAt.After(newest.CreatedAt)) {
			newest = node
		}
	}
	return newest
}

// OwnState returns the cluster's state as this host's manager knows it, or nil if the running daemon has
// never been a manager.
func (h *Host) OwnState() *store.View {
	if p := h.process.Load(); p != nil && p.store.Load() != nil {
		return p.store.Load().View()
	}
	return nil
}

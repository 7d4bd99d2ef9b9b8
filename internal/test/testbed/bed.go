// Package testbed creates several hosts on one machine: each has its own
// network address, processes, file system view and Docker engine, and can run a
// shoal daemon. It needs Linux and root.
package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
)

// Root is the parent directory of all testbeds. The path is short because the directory contains Unix
// sockets, whose paths are limited to 107 bytes.
const Root = "/var/lib/shoal-testbed"

// EngineEnv is the environment variable that selects a Docker Engine other than the installed engine. Its
// value is a directory with dockerd, containerd, the containerd shim and any other binaries that differ.
const EngineEnv = "SHOAL_TESTBED_ENGINE"

// upTimeout is the timeout for creating a testbed. It is long enough to start twenty Docker engines on two
// busy cores.
const upTimeout = 2 * time.Minute

// Config configures a testbed.
type Config struct {
	Name  string // The unique name of the testbed, which is also the name of its directory below Root.
	Hosts int
	Shoal string // The path of the shoal binary. It may be empty if no host will run shoal.
	// The PID of the process that owns the testbed, or 0 for none. Sweep removes the testbed after that
	// process has exited.
	Owner int
	Log   *zap.Logger
	// Engines has the directory of the engine for each host, in order, or "" for the machine's engine. Further hosts
	// follow EngineEnv.
	Engines []string
	// QuietEngines turns off the engines' debug log, whose cost would distort measurements.
	QuietEngines bool
}

// Bed is a testbed: a set of simulated hosts on one network.
type Bed struct {
	state  State
	log    *zap.Logger
	hosts  []*Host
	client *Host
	sites  []*Site
	bare   bool    // If bare is true, no Docker engines are started.
	ground *Host   // ground is the network namespace of the virtual switch that connects the hosts. See network.go.
	images *[]byte // images is an archive of images to preload into each engine, or nil. See preload.go.
	// If savesCPU is true, programs on the hosts get the settings of cpuSettings. If measuresShoal is true too,
	// shoal does not get them.
	savesCPU, measuresShoal bool
	// reexec is a faster helper that the engines run instead of re-executing dockerd. It is nil if the
	// engines re-execute themselves.
	reexec *reexec
	// quietEngines is Config.QuietEngines.
	quietEngines bool
}

// validName restricts testbed names, because they become part of interface names, paths and cgroups.
var validName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,30}$`)

// New returns a testbed that is not running yet. Call Up to create its hosts.
func New(cfg Config) (*Bed, error) {
	if !validName.MatchString(cfg.Name) {
		return nil, fmt.Errorf("bed name %q: use up to 31 of a-z, 0-9 and -", cfg.Name)
	}
	if cfg.Hosts < 1 || cfg.Hosts > maxHosts {
		return nil, fmt.Errorf("a bed has 1 to %d hosts, not %d", maxHosts, cfg.Hosts)
	}
	shoal := cfg.Shoal
	if shoal != "" {
		abs, err := filepath.Abs(shoal)
		if err != nil {
			return nil, fmt.Errorf("locate %s: %w", shoal, err)
		}
		shoal = abs
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	engines := map[string]string{}
	for i, dir := range cfg.Engines {
		if _, err := os.Stat(filepath.Join(dir, "dockerd")); dir != "" && (err != nil || !filepath.IsAbs(dir)) {
			return nil, fmt.Errorf("engine %q: must be the absolute path of a directory with dockerd", dir)
		}
		engines[fmt.Sprintf("h%d", i+1)] = dir
	}
	b := build(State{
		Name: cfg.Name, Hosts: cfg.Hosts, Shoal: shoal, Engine: os.Getenv(EngineEnv), Engines: engines, Owner: ownerOf(cfg.Owner),
	}, cfg.Log)
	b.quietEngines = cfg.QuietEngines
	return b, nil
}

// Open returns a testbed that another process created.
func Open(name string, log *zap.Logger) (*Bed, error) {
	state, err := readState(name)
	if err != nil {
		return nil, err
	}
	b := build(state, log)
	holders, err := findHolders(b.Dir())
	if err != nil {
		return nil, err
	}
	for _, h := range b.all() {
		h.pid = holders[h.Name]
	}
	return b, nil
}

func build(state State, log *zap.Logger) *Bed {
	b := &Bed{state: state, log: log.Named("testbed")}
	b.ground = &Host{bed: b, Name: groundName}
	b.client = &Host{bed: b, Name: clientName}
	for i := range state.Hosts {
		b.hosts = append(b.hosts, &Host{bed: b, Name: fmt.Sprintf("h%d", i+1), index: i})
	}
	b.number()
	for _, site := range state.Sites {
		b.buildSite(site)
	}
	return b
}

// number assigns an IP address to every host, once the testbed's subnet is known.
func (b *Bed) number() {
	if !b.state.Subnet.IsValid() {
		return
	}
	b.ground.IP = b.state.address(gatewayNumber)
	b.client.IP = b.state.address(clientNumber)
	for i, h := range b.hosts {
		h.IP = b.state.address(firstHostNumber + i)
	}
}

// Name returns the name of the testbed.
func (b *Bed) Name() string { return b.state.Name }

// Dir returns the directory that holds all files of the testbed.
func (b *Bed) Dir() string { return filepath.Join(Root, b.state.Name) }

// Hosts returns the hosts that have an engine.
func (b *Bed) Hosts() []*Host { return b.hosts }

// Host returns Hosts()[i].
func (b *Bed) Host(i int) *Host { return b.hosts[i] }

// Client returns a host without a Docker engine on the same network. It represents an external client, so a
// service with a published port must see this host's IP address as the source address.
func (b *Bed) Client() *Host { return b.client }

// Lookup returns the testbed host with the given name. It also finds the client host and the routers of
// simulated sites.
func (b *Bed) Lookup(name string) (*Host, error) {
	for _, h := range b.all() {
		if h.Name == name && h != b.ground {
			return h, nil
		}
	}
	return nil, fmt.Errorf("bed %s has no host %q", b.Name(), name)
}

func (b *Bed) all() []*Host {
	all := append([]*Host{b.ground, b.client}, b.hosts...)
	for _, s := range b.sites {
		all = append(all, s.routers...)
	}
	return all
}

// Up creates the hosts and starts their Docker engines. If Up fails, only the testbed's directory with the
// logs remains, and Down removes that directory.
func (b *Bed) Up(ctx context.Context) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("a testbed needs root: it makes network namespaces and runs Docker engines")
	}
	ctx, cancel := context.WithTimeout(ctx, upTimeout)
	defer cancel()
	begin := time.Now()
	if err := b.claim(); err != nil {
		return err
	}
	b.number()
	defer func() {
		if err != nil {
			err = errors.Join(err, b.endHosts(context.WithoutCancel(ctx)))
		}
	}()
	if err := b.makeGround(); err != nil {
		return fmt.Errorf("make the network: %w", err)
	}
	group, gctx := errgroup.WithContext(ctx)
	for _, h := range append([]*Host{b.client}, b.hosts...) {
		group.Go(func() error {
			if err := h.make(gctx); err != nil {
				return fmt.Errorf("make %s: %w", h.Name, err)
			}
			if h == b.client || b.bare {
				return nil
			}
			if b.images != nil {
				if err := h.loadImages(*b.images); err != nil {
					return err
				}
			}
			return h.StartEngine(gctx)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	b.log.Info("bed is up", zap.String("bed", b.Name()), zap.Int("hosts", b.state.Hosts), zap.Duration("took", time.Since(begin)))
	return nil
}

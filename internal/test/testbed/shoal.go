package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/client"
	"golang.org/x/sys/unix"
)

const (
	shoalStart = 30 * time.Second
	shoalStop  = 30 * time.Second
	// commandTime is the timeout of a CLI command. Commands that wait for a service to converge take the longest.
	commandTime = 5 * time.Minute
)

func isShoalProgram(argv []string) bool {
	return len(argv) > 0 && strings.HasPrefix(filepath.Base(argv[0]), "shoal")
}

func isShoal(argv []string) bool {
	return len(argv) > 1 && isShoalProgram(argv) && argv[1] == "daemon"
}

// IsRouter reports whether argv belongs to shoal's built-in reverse proxy. It is meant as a predicate for CPUTime.
func IsRouter(argv []string) bool {
	return len(argv) > 2 && strings.HasPrefix(filepath.Base(argv[0]), "shoal") && argv[1] == "system" && argv[2] == "router"
}

// Socket returns the path of shoal's API socket as seen from this machine. Inside the test host, the path is
// /run/shoal.sock.
func (h *Host) Socket() string { return h.file("run/shoal.sock") }

// DataDir returns the path of the host's /var/lib/shoal, for tests that inspect
// or damage it.
func (h *Host) DataDir() string { return h.file("var/lib/shoal") }

// StartShoal starts `shoal daemon` with the given extra flags and waits until
// its API answers.
func (h *Host) StartShoal(ctx context.Context, args ...string) error {
	return h.StartShoalUnder(ctx, nil, args...)
}

// StartShoalUnder is like StartShoal, but starts the daemon through a command
// such as setpriv.
func (h *Host) StartShoalUnder(ctx context.Context, command []string, args ...string) error {
	if h.ShoalBinary() == "" {
		return errors.New("this bed was made without a shoal binary")
	}
	ctx, cancel := context.WithTimeout(ctx, shoalStart)
	defer cancel()
	// A running daemon would answer instead of the new one.
	if up, err := h.ShoalRunning(); err != nil {
		return err
	} else if up {
		return fmt.Errorf("start shoal on %s: it is running", h.Name)
	}
	d, err := h.startDaemon("shoal.log", slices.Concat(command, []string{h.ShoalBinary(), "daemon"}, args)...)
	if err != nil {
		return err
	}
	api, err := h.API()
	if err != nil {
		return err
	}
	defer api.Close()
	if err := d.await(ctx, func(ctx context.Context) error {
		_, err := api.Ping(ctx)
		return err
	}); err != nil {
		return fmt.Errorf("start shoal on %s: %w", h.Name, err)
	}
	return nil
}

// Boot restarts a crashed host as if shoal were installed on it: /run is emptied, and shoal starts before the engine.
func (h *Host) Boot(ctx context.Context) error {
	run := filepath.Join(h.Dir(), "run")
	left, err := os.ReadDir(run)
	if err != nil {
		return fmt.Errorf("boot %s: %w", h.Name, err)
	}
	for _, e := range left {
		if err := os.RemoveAll(filepath.Join(run, e.Name())); err != nil {
			return fmt.Errorf("boot %s: %w", h.Name, err)
		}
	}
	if err := h.StartShoal(ctx); err != nil {
		return err
	}
	return h.StartEngine(ctx)
}

// StopShoal sends SIGTERM to the daemon and waits until it has exited.
func (h *Host) StopShoal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shoalStop)
	defer cancel()
	return h.end(ctx, unix.SIGTERM, isShoal)
}

// KillShoal kills the daemon with SIGKILL.
func (h *Host) KillShoal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shoalStop)
	defer cancel()
	return h.end(ctx, unix.SIGKILL, isShoal)
}

// ShoalRunning reports whether a shoal daemon runs on the host, even if another process started it.
func (h *Host) ShoalRunning() (bool, error) { return h.running(isShoal) }

// ShoalPID returns the daemon's PID as seen from this machine, for use with /proc. The daemon has a different
// PID inside the test host.
func (h *Host) ShoalPID() (int, error) { return h.pidOf("shoal daemons", isShoal) }

// WatchdogPID returns the PID of the process that watches the leases of exclusive tasks.
func (h *Host) WatchdogPID() (int, error) {
	return h.pidOf("watchdogs", func(argv []string) bool { return len(argv) > 2 && argv[1] == "system" && argv[2] == "watchdog" })
}

// EnginePID returns the engine's PID on this machine.
func (h *Host) EnginePID() (int, error) { return h.pidOf("engines", isEngine) }

func (h *Host) pidOf(what string, is func(argv []string) bool) (int, error) {
	found, err := h.processes(is)
	for _, p := range found {
		defer p.close()
	}
	if err != nil {
		return 0, err
	}
	// Between fork and exec, a child process has the arguments of its parent.
	found = slices.DeleteFunc(found, func(p process) bool {
		parent, exists := parentOf(p.pid)
		return !exists || is(cmdline(parent))
	})
	if len(found) != 1 {
		return 0, fmt.Errorf("%d %s run on %s", len(found), what, h.Name)
	}
	return found[0].pid, nil
}

// EngineRunning reports whether the host's engine runs.
func (h *Host) EngineRunning() (bool, error) { return h.running(isEngine) }

// API returns a client of the host's shoal daemon; the caller closes it.
func (h *Host) API() (*client.Client, error) {
	return client.NewClientWithOpts(client.WithHost("unix://"+h.Socket()), client.WithAPIVersionNegotiation())
}

// ShoalBinary returns the path of the host's shoal binary.
func (h *Host) ShoalBinary() string { return cmp.Or(h.shoal, h.bed.state.Shoal) }

// Install sets the shoal binary that the host uses from the next start of the daemon.
func (h *Host) Install(binary string) { h.shoal = binary }

// Shoal runs a shoal command on the host.
func (h *Host) Shoal(args ...string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	return h.Run(ctx, append([]string{h.ShoalBinary()}, args...)...)
}

// Docker runs a command of the stock Docker CLI against shoal's socket.
func (h *Host) Docker(args ...string) Result {
	return h.docker("unix:///run/shoal.sock", args)
}

// EngineDocker runs a command of the stock Docker CLI against the engine
// itself.
func (h *Host) EngineDocker(args ...string) Result {
	return h.docker("unix:///run/docker.sock", args)
}

func (h *Host) docker(socket string, args []string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	return h.Run(ctx, append([]string{"docker", "-H", socket}, args...)...)
}

package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/docker/docker/client"
	"golang.org/x/sys/unix"
)

const (
	// engineStart is the timeout for starting a Docker engine. It is long enough for a cold start of twenty
	// engines on two cores.
	engineStart = 90 * time.Second
	// engineStop is the timeout for stopping a Docker engine, including the time that the engine waits for
	// its containers to exit.
	engineStop = 40 * time.Second
)

func isEngine(argv []string) bool { return len(argv) > 0 && filepath.Base(argv[0]) == "dockerd" }

// EngineSocket returns the path of the engine's API socket as seen from the real machine. Inside the testbed
// host, the path is /run/docker.sock.
func (h *Host) EngineSocket() string { return h.file("run/docker.sock") }

// cgroup returns the parent cgroup of the host's containers. A separate parent distinguishes these containers
// from those of other engines, and lets the testbed remove them.
func (h *Host) cgroup() string { return filepath.Join("/shoal-testbed", h.bed.Name(), h.Name) }

func (h *Host) engineConfig() string {
	// BuildKit in Docker Engine 20.10 recognizes an insecure registry only by its exact address, not by a subnet.
	registry := fmt.Sprintf("http://%s:%d", h.bed.client.IP, registryPort)
	raw, err := json.MarshalIndent(map[string]any{
		"live-restore":  false,
		"cgroup-parent": h.cgroup(),
		// Use the cgroupfs driver, because the machine's systemd, if present, does not know the processes of
		// this testbed host.
		"exec-opts":           []string{"native.cgroupdriver=cgroupfs"},
		"insecure-registries": []string{h.bed.state.Subnet.String(), registry},
		"debug":               !h.bed.quietEngines,
	}, "", "  ")
	if err != nil {
		panic(err) // strings and booleans always encode
	}
	return string(raw)
}

// StartEngine starts the host's Docker engine and waits until it answers. The
// engine chooses its storage driver: overlay2 where that works.
func (h *Host) StartEngine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, engineStart)
	defer cancel()
	// Fail if an engine is already running, because that engine would answer instead of the new engine.
	if up, err := h.EngineRunning(); err != nil {
		return err
	} else if up {
		return fmt.Errorf("start the engine of %s: it is running", h.Name)
	}
	if h.bed.reexec != nil {
		if err := h.bed.reexec.install(h); err != nil {
			return err
		}
	}
	// Remove the PID file. A killed engine may not have been reaped yet, and the new engine would assume that
	// it is still running.
	if err := os.RemoveAll(filepath.Join(h.Dir(), "run", "docker.pid")); err != nil {
		return err
	}
	begin := time.Now()
	d, err := h.startDaemon("engine.log", "dockerd")
	if err != nil {
		return err
	}
	api, err := h.Engine()
	if err != nil {
		return err
	}
	defer api.Close()
	if err := d.await(ctx, func(ctx context.Context) error {
		_, err := api.Ping(ctx)
		return err
	}); err != nil {
		return fmt.Errorf("start the engine of %s: %w", h.Name, err)
	}
	h.bed.log.Sugar().Debugf("engine of %s answers after %s", h.Name, time.Since(begin).Round(time.Millisecond))
	return nil
}

// StopEngine stops the engine as `systemctl stop docker` does, containers
// first, and waits until it has ended.
func (h *Host) StopEngine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, engineStop)
	defer cancel()
	return h.end(ctx, unix.SIGTERM, isEngine)
}

// KillEngine kills only the engine; containers and containerd keep running.
func (h *Host) KillEngine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, engineStop)
	defer cancel()
	return h.end(ctx, unix.SIGKILL, isEngine)
}

// Engine returns a client of the host's engine; the caller closes it.
func (h *Host) Engine() (*client.Client, error) {
	return client.NewClientWithOpts(client.WithHost("unix://"+h.EngineSocket()), client.WithAPIVersionNegotiation())
}

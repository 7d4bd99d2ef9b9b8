package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/remote"
)

// platform returns the simulated host as this daemon sees it.
func (p *process) platform() daemon.Platform {
	h := p.host
	booted := *h.booted.Load()
	return daemon.Platform{
		Network:      p.net,
		Containers:   h.Engine,
		Hostname:     func() string { return h.Name },
		Machine:      func() api.Machine { return api.Machine{Boot: fmt.Sprint(h.Name, booted.UnixNano()), Hardware: h.Name} },
		Booted:       func() time.Time { return booted },
		HeldPorts:    func(string, ...netkit.Family) ([]uint16, error) { return nil, nil },
		HostPath:     h.Engine.HostPath,
		PollsFiles:   true,
		RunDir:       h.runDir(),
		PluginSocket: filepath.Join(h.runDir(), "plugin.sock"),
		PluginSpec:   filepath.Join(h.runDir(), "plugin.spec"),
		Plane:        kernelPlane{p},
		OpenSockets:  p.openSockets,
		NewRouter:    p.newRouter,
		NewLeases:    p.newLeases,
		RunSelf:      p.runSelf,
		NewHost:      func(daemon.Config) remote.Host { return hostAgent{process: p, boot: fmt.Sprint(booted.UnixNano())} },
		Observer:     p,

		FindWriters:    p.findWriters,
		IsShuttingDown: func(context.Context) bool { return false }, // Simulated engines have no live-restore.
	}
}

func (p *process) findWriters(dirs []string) (writers []task.VolumeUser, _ error) {
	if p.killed.Load() {
		// A killed daemon must not keep repeating a last round, because the fault that kills it waits for its exit.
		return nil, errors.New("the daemon was killed")
	}
	writes := func(m engine.Mount) bool {
		return m.Writable && slices.ContainsFunc(dirs, func(dir string) bool { return api.PathContains(dir, m.Source) })
	}
	for _, c := range p.host.Engine.Containers() {
		if c.Running && slices.ContainsFunc(c.Mounts, writes) {
			writers = append(writers, task.VolumeUser{ID: c.ID, Name: c.Name, PID: c.PID, Writes: true})
		}
	}
	return writers, nil
}

func (p *process) openSockets(paths []string, _ string) ([]net.Listener, io.Closer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killed.Load() {
		return nil, nil, errKilled
	}
	socket, err := listen(paths[0])
	if err != nil {
		return nil, nil, err
	}
	p.api = socket
	return []net.Listener{socket}, io.NopCloser(nil), nil
}

// logger returns a logger that writes to the trace.
func (p *process) logger() *zap.Logger {
	lines := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{
		MessageKey:       "message",
		LevelKey:         "level",
		EncodeLevel:      zapcore.CapitalLevelEncoder,
		EncodeDuration:   zapcore.StringDurationEncoder,
		EncodeTime:       zapcore.RFC3339TimeEncoder,
		ConsoleSeparator: " ",
	})
	return zap.New(zapcore.NewCore(lines, zapcore.AddSync(logWriter{p}), p.host.world.cfg.LogLevel))
}

type logWriter struct{ process *process }

func (w logWriter) Write(line []byte) (int, error) {
	if h := w.process.host; !w.process.killed.Load() {
		h.world.Tracef("%s: %s", h.Name, strings.TrimSpace(string(line)))
	}
	return len(line), nil
}

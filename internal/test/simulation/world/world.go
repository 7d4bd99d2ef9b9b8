package world

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/simnet"
)

// Config configures a World.
type Config struct {
	Seed uint64
	Dir  string // gets a file system in memory, which only this process sees
	// LogLevel is the lowest level of the daemons' log lines that become part of the trace.
	LogLevel zapcore.Level
}

// World is a set of hosts, and the network between them.
type World struct {
	*Record
	Hooks    Hooks
	Net      *simnet.Network
	Registry *outside.Registry

	cfg    Config
	kernel *engine.Kernel
	// workingDir is held by a command that depends on the working directory, which all commands share.
	workingDir sync.Mutex

	mu     sync.Mutex
	hosts  []*Host
	leader *Host        // the host that made the last commit
	state  *store.Store // the store of that host at that time
}

// New prepares this process for a simulation, and returns a world without hosts. A process has only one world.
func New(cfg Config) (*World, error) {
	if err := enterSandbox(cfg.Dir); err != nil {
		return nil, err
	}
	kernel, err := engine.MountFakeKernel(filepath.Join(cfg.Dir, "kernel"))
	if err != nil {
		return nil, err
	}
	w := &World{Record: newRecord(), Net: simnet.New(cfg.Seed), cfg: cfg, kernel: kernel, state: store.New()}
	for name, dir := range map[string]string{"HOME": w.Dir("home"), "TMPDIR": w.Dir("tmp"), "DOCKER_CONFIG": w.Dir("docker")} {
		if err := os.Setenv(name, dir); err != nil {
			return nil, err
		}
	}
	// The operator and the checkers are scripts that decide on what they list.
	if err := os.Setenv("SHOAL_ALLOW_STALE", "false"); err != nil {
		return nil, err
	}
	if err := os.Chdir(w.Dir("home")); err != nil {
		return nil, err
	}
	if w.Registry, err = outside.NewRegistry(outside.IP + ":5000"); err != nil {
		return nil, err
	}
	return w, nil
}

// Dir creates a directory for the operator's files, such as stack files and backups, and returns its path.
func (w *World) Dir(name string) string {
	dir := filepath.Join(w.cfg.Dir, "operator", name)
	Must(os.MkdirAll(dir, 0o755))
	return dir
}

// Must panics after an error in the simulation itself. The runner reports the panic as a failure.
func Must(err error) {
	if err != nil {
		panic(fmt.Errorf("the simulation cannot go on: %w", err))
	}
}

// Hosts returns all hosts, in the order in which they were added.
func (w *World) Hosts() []*Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.hosts)
}

// Host returns the host with a name, or nil.
func (w *World) Host(name string) *Host {
	for _, h := range w.Hosts() {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// HostOfNode returns the host that a node of the cluster was last seen on, or nil.
func (w *World) HostOfNode(nodeID string) *Host {
	node, ok := w.State().Nodes.Get(nodeID)
	if !ok {
		return nil
	}
	return w.Host(node.Description.Hostname)
}

// Leader returns the host whose manager made the last commit, or nil before the first commit. That host may
// have failed since.
func (w *World) Leader() *Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader
}

// State returns the cluster's state as the manager that made the last commit knows it.
func (w *World) State() *store.View {
	w.mu.Lock()
	leader, state := w.leader, w.state
	w.mu.Unlock()
	view := state.View()
	if leader == nil {
		return view
	}
	// The last proposal of a killed leader can be committed without it. If the next leader has nothing to commit, only
	// the restarted daemon shows that change.
	if restarted := leader.OwnState(); restarted != nil && restarted.Index > view.Index && !leader.IsOutsider() {
		return restarted
	}
	return view
}

// Until checks a condition four times a second, and reports whether it became true within the timeout.
func Until(timeout time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// Sleep waits for a duration, and reports whether ctx has lasted that long.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

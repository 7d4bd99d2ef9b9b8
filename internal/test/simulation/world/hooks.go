package world

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
)

// Hooks are the functions by which checkers follow a run. Append to the lists before the first host is added.
// A hook runs on the goroutine that caused the event.
type Hooks struct {
	// Restart is called when the leader has asked a host to upgrade or to reboot.
	Restart []func(*Host, api.MaintenanceKind)
	// Engine hooks get the events of all engines. They must not wait.
	Engine []func(*Host, engine.Event)
	// Change hooks get each changed object on each manager, also when a manager reads its log again. They run
	// under the store's lock, so they must neither wait nor call State.
	Change []func(h *Host, old, now api.Object)
	// Commit hooks run on the leader after each commit, before the leader learns that the commit succeeded.
	// They may kill the leader.
	Commit []func(context.Context, *Host, *store.View)
	// TargetChange hooks run after each write and each removal at the target of a continuous backup. They may kill the leader.
	TargetChange []func()
	// Request hooks get each API request when it arrives, also those that other managers forward.
	Request []func(*Host, *http.Request)
	// Response hooks get the status of each API response when its header is written.
	Response []func(h *Host, request *http.Request, status int)
	// Update hooks get the context of each transaction that a leader has committed. One commit can have several transactions.
	Update []func(context.Context)
	// Command hooks get each shoal command when it has ended.
	Command []func(*Host, Command, Outcome)
}

// WrapAPI implements daemon.Observer.
func (p *process) WrapAPI(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !p.wait() {
			panic(http.ErrAbortHandler)
		}
		for _, hook := range p.host.world.Hooks.Request {
			hook(p.host, r)
		}
		handler.ServeHTTP(&observedResponse{ResponseWriter: w, host: p.host, request: r}, r)
	})
}

// Changed implements daemon.Observer.
func (p *process) Changed(_ time.Time, old, now api.Object) {
	if p.killed.Load() {
		return
	}
	for _, hook := range p.host.world.Hooks.Change {
		hook(p.host, old, now)
	}
}

// WrapProposer implements daemon.Observer.
func (p *process) WrapProposer(state *store.Store, raft store.Proposer) store.Proposer {
	p.store.Store(state)
	state.ObserveUpdates(func(ctx context.Context) {
		for _, hook := range p.host.world.Hooks.Update {
			hook(ctx)
		}
	})
	return proposer{p, state, raft}
}

type proposer struct {
	process *process
	state   *store.Store
	raft    store.Proposer
}

var errKilled = errdefs.ErrUnknown.WithMessage("the daemon was killed")

// futureCommitTime is how long a commit takes while the host's clock is ahead. Only the time stamps of commits use the
// wrong clock. If it is more than a minute ahead, the leader assumes that its clock was set back, and skips the restart
// delay of each new task. If commits took no time, a task that fails at once would restart forever at one virtual instant.
const futureCommitTime = 10 * time.Millisecond

// Apply implements store.Proposer.
func (p proposer) Apply(ctx context.Context, data []byte) error {
	h, w := p.process.host, p.process.host.world
	clockError := time.Duration(h.clockError.Load())
	if clockError > 0 {
		time.Sleep(futureCommitTime)
	}
	if !p.process.wait() {
		return errKilled
	}
	if err := p.raft.Apply(ctx, shiftTime(data, clockError)); err != nil {
		return err
	}
	if !p.process.wait() {
		return errKilled
	}
	if h.IsOutsider() {
		return nil
	}
	w.mu.Lock()
	changed := w.leader != h
	w.leader, w.state = h, p.state
	w.mu.Unlock()
	if changed {
		w.Tracef("%s is the leader", h.Name)
	}
	for _, hook := range w.Hooks.Commit {
		hook(ctx, h, p.state.View())
	}
	if p.process.killed.Load() {
		return errKilled
	}
	return nil
}

// shiftTime changes the time of an encoded transaction, as a manager with a wrong clock would have written it.
func shiftTime(data []byte, by time.Duration) []byte {
	if by == 0 {
		return data
	}
	var txn store.Txn
	Must(json.Unmarshal(data, &txn))
	txn.At = txn.At.Add(by)
	data, err := json.Marshal(txn)
	Must(err)
	return data
}

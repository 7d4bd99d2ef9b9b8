package task

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// statusStore holds the status of every task for the goroutines that report statuses to the managers and save
// them to disk. These goroutines read at their own pace and always get the newest status.
type statusStore struct {
	report notify.Chan // wakes the goroutine that reports statuses to the managers
	save   notify.Chan // wakes the goroutine that saves statuses to disk

	mu     sync.Mutex
	state  *api.NodeState
	status map[string]status
	unsent map[string]struct{}
}

func newStatusStore() *statusStore {
	return &statusStore{
		report: notify.NewChan(),
		save:   notify.NewChan(),
		status: map[string]status{},
		unsent: map[string]struct{}{},
	}
}

// setState records the desired state. worthSaving is true if the state has changes other than the task
// statuses that this node reported itself.
func (l *statusStore) setState(s *api.NodeState, worthSaving bool) {
	l.mu.Lock()
	l.state = s
	l.mu.Unlock()
	if worthSaving {
		l.save.Notify()
	}
}

// wanted returns the current desired state.
func (l *statusStore) wanted() *api.NodeState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// recordReported records a task status that the managers already have, without reporting it again.
func (l *statusStore) recordReported(id string, st status) {
	l.mu.Lock()
	l.status[id] = st
	l.mu.Unlock()
}

// recordAndReport records a task status and queues it to be reported to the managers.
func (l *statusStore) recordAndReport(id string, st status) {
	l.mu.Lock()
	l.status[id] = st
	l.unsent[id] = struct{}{}
	l.mu.Unlock()
	l.report.Notify()
	// Save only terminal states and the running state. A task's terminal state may be needed after its
	// container is removed, and an exited container does not show whether it had been serving. All other
	// states can be recovered from the engine.
	if api.Terminal(st.State) || st.State == swarm.TaskStateRunning {
		l.save.Notify()
	}
}

func (l *statusStore) forget(id string) {
	l.mu.Lock()
	delete(l.status, id)
	delete(l.unsent, id)
	l.mu.Unlock()
}

// takeUnsent returns the statuses that were not reported yet.
func (l *statusStore) takeUnsent() []api.TaskReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	rs := make([]api.TaskReport, 0, len(l.unsent))
	for id := range l.unsent {
		st := l.status[id]
		rs = append(rs, api.TaskReport{
			TaskID: id, Status: st.TaskStatus, Reason: st.Reason, Unhealthy: st.Unhealthy, Exposed: st.Exposed, Listening: st.Listening,
			Warnings: st.Notes, KeptVolumes: st.KeptVolumes,
		})
	}
	clear(l.unsent)
	slices.SortFunc(rs, func(a, b api.TaskReport) int { return cmp.Compare(a.TaskID, b.TaskID) })
	return rs
}

// reportTo reports new task statuses until ctx is canceled. Statuses that arrive during one call to report
// are batched for the next call.
func (l *statusStore) reportTo(ctx context.Context, report func([]api.TaskReport)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.report:
		}
		if rs := l.takeUnsent(); len(rs) > 0 {
			report(rs)
		}
	}
}

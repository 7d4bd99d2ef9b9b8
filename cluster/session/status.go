package session

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	// maxStatuses bounds the number of statuses in one transaction.
	maxStatuses = 200
	// maxStatusText bounds the text in a status, in bytes. It is shown in one line
	// of a table.
	maxStatusText = 1 << 10
)

// statusWriter writes the nodes' reports into the store. While one transaction is
// in progress, reports collect for the next: so batches grow under load, without a
// timer.
type statusWriter struct {
	store *store.Store
	log   *zap.Logger

	mu     sync.Mutex
	queued map[string]*report // by task ID: the newest report
	ready  notify.Chan
}

type report struct {
	nodeID string
	api.TaskReport
}

func newStatusWriter(s *store.Store, log *zap.Logger) *statusWriter {
	return &statusWriter{store: s, log: log, queued: map[string]*report{}, ready: notify.NewChan()}
}

func (w *statusWriter) add(nodeID string, r api.TaskReport) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.Status.Err, r.Status.Message = brief(r.Status.Err), brief(r.Status.Message)
	w.queued[r.TaskID] = &report{nodeID, r}
	w.ready.Notify()
}

// take returns all reports in the order of the store, where neighbors share the nodes of its trees.
func (w *statusWriter) take() []*report {
	w.mu.Lock()
	queued := w.queued
	w.queued = map[string]*report{}
	w.mu.Unlock()
	return slices.SortedFunc(maps.Values(queued), func(a, b *report) int { return strings.Compare(a.TaskID, b.TaskID) })
}

// brief truncates a text to maxStatusText.
func brief(s string) string {
	if len(s) <= maxStatusText {
		return s
	}
	return strings.ToValidUTF8(s[:maxStatusText], "") + "..."
}

// run writes until ctx ends. If a write fails, run and with it all sessions end:
// the nodes reconnect and repeat their reports, so nothing is lost.
func (w *statusWriter) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.ready:
		}
		for batch := range slices.Chunk(w.take(), maxStatuses) {
			if err := w.write(ctx, batch); err != nil {
				return err
			}
		}
	}
}

// write stores a batch, in halves if it does not fit into one raft entry. A single
// status that does not fit cannot come from a working node: it is dropped, because
// it would block all others.
func (w *statusWriter) write(ctx context.Context, batch []*report) error {
	err := w.store.Update(ctx, func(tx *store.Tx) error {
		for _, r := range batch {
			if t := withStatus(tx, r); t != nil {
				if err := tx.Put(t); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if !errors.Is(err, store.ErrTooLarge) {
		return err
	}
	if len(batch) == 1 {
		w.log.Error("task status too large; dropped", zap.String("task", batch[0].TaskID), zap.String("node", batch[0].nodeID))
		return nil
	}
	half := len(batch) / 2
	if err := w.write(ctx, batch[:half]); err != nil {
		return err
	}
	return w.write(ctx, batch[half:])
}

// withStatus returns the task with its new status, or nil if there is nothing to
// write: the task does not exist, belongs to another node, already has this status,
// or would go back to an earlier state.
func withStatus(tx *store.Tx, r *report) *api.Task {
	t, ok := tx.Tasks.Get(r.TaskID)
	if !ok || t.NodeID != r.nodeID {
		return nil
	}
	same := t.Unhealthy == r.Unhealthy && t.Exposed == r.Exposed && t.Listening.Equal(r.Listening) && sameStatus(t.Status, r.Status)
	if same || api.Terminal(t.Status.State) || api.Before(r.Status.State, t.Status.State) {
		return nil
	}
	n := api.Clone(t)
	n.Status, n.Unhealthy, n.Exposed, n.Listening = r.Status, r.Unhealthy, r.Exposed, r.Listening
	return n
}

// sameStatus ignores the time: repeating a status changes nothing.
func sameStatus(a, b swarm.TaskStatus) bool {
	a.Timestamp = b.Timestamp
	return a.State == b.State && reflect.DeepEqual(a, b)
}

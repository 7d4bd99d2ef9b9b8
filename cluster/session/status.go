package session

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// maxStatuses is the maximum number of task statuses written in one store transaction.
	maxStatuses = 200
	// maxStatusText is the maximum length in bytes of a message in a task status. The message is displayed in
	// a single table row.
	maxStatusText = 1 << 10
)

// statusWriter writes the task status reports from nodes to the store. While one transaction is in progress,
// new reports accumulate for the next transaction. Batches therefore grow under load, without the need for a
// timer.
type statusWriter struct {
	store *store.Store
	log   *zap.Logger

	mu     sync.Mutex
	queued map[string]*report // queued holds the newest report for each task ID.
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
	r.Status.Err, r.Status.Message = truncateStatusText(r.Status.Err), truncateStatusText(r.Status.Message)
	r.Reason, r.Warnings = briefReason(r.Reason), briefWarnings(r.Warnings)
	w.queued[r.TaskID] = &report{nodeID, r}
	w.ready.Notify()
}

// take returns all queued reports sorted in the store's key order, so that consecutive writes touch the same
// nodes of the store's trees.
func (w *statusWriter) take() []*report {
	w.mu.Lock()
	queued := w.queued
	w.queued = map[string]*report{}
	w.mu.Unlock()
	return slices.SortedFunc(maps.Values(queued), func(a, b *report) int { return strings.Compare(a.TaskID, b.TaskID) })
}

// truncateStatusText truncates a string to maxStatusText bytes.
func truncateStatusText(s string) string {
	if len(s) <= maxStatusText {
		return s
	}
	return strings.ToValidUTF8(s[:maxStatusText], "") + "..."
}

// briefReason returns a copy of a task's machine-readable status reason that has only the fields that a node
// may set, with their lengths limited.
func briefReason(r *api.Reason) *api.Reason {
	if r == nil {
		return nil
	}
	const maxNewData = 16
	brief := &api.Reason{Code: api.ReasonCode(truncateStatusText(string(r.Code))), Owner: truncateStatusText(r.Owner)}
	for _, name := range r.NewData[:min(len(r.NewData), maxNewData)] {
		brief.NewData = append(brief.NewData, truncateStatusText(name))
	}
	return brief
}

// briefWarnings limits the number and the length of a task's warnings.
func briefWarnings(warnings []api.Note) (brief []api.Note) {
	const maxWarnings = 16
	for _, w := range warnings[:min(len(warnings), maxWarnings)] {
		brief = append(brief, api.Note{
			Text: truncateStatusText(w.Text),
			Code: api.ReasonCode(truncateStatusText(string(w.Code))),
			Name: truncateStatusText(w.Name),
			Path: truncateStatusText(w.Path),
		})
	}
	return brief
}

// briefVolumes limits the number and the length of a task's kept volumes. The node reports the others when the leader has
// adopted these.
func briefVolumes(volumes map[string]string) (brief map[string]string) {
	const maxVolumes = 16
	for _, target := range slices.Sorted(maps.Keys(volumes)) {
		if len(brief) == maxVolumes || len(target)+len(volumes[target]) > maxStatusText {
			continue
		}
		if brief == nil {
			brief = map[string]string{}
		}
		brief[target] = volumes[target]
	}
	return brief
}

// run writes task status reports until ctx is done. If a write fails, run returns, which closes all sessions.
// Nothing is lost, because the nodes reconnect and send their reports again.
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

// write stores a batch of task statuses, and splits the batch in half if it does not fit into one raft entry.
// A single status that is too large cannot come from a correctly working node. Such a status is dropped,
// because it would block all other statuses.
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
	kept := briefVolumes(r.KeptVolumes)
	same := t.Unhealthy == r.Unhealthy && t.Exposed == r.Exposed && t.Listening.Equal(r.Listening) && sameStatus(t.Status, r.Status) &&
		maps.Equal(t.Data().KeptVolumes, kept)
	confirms := awaitsConfirmation(tx, t)
	if same && !confirms || api.Terminal(t.Status.State) || api.Before(r.Status.State, t.Status.State) {
		return nil
	}
	n := api.Clone(t)
	n.Confirmed = n.Confirmed || confirms
	if same {
		return n
	}
	n.SetStatus(r.Status, r.Reason)
	n.SetWarnings(r.Warnings)
	keepLastLines(&tx.View, n, r.LastLines)
	n.Unhealthy, n.Exposed, n.Listening = r.Unhealthy, r.Exposed, r.Listening
	if data := n.Data(); !maps.Equal(data.KeptVolumes, kept) {
		data.KeptVolumes = kept
		n.SetData(data)
	}
	return n
}

// awaitsConfirmation reports whether the orchestrator is waiting for a status report on a task whose node has
// reconnected. In that case, even a report with an unchanged status must be stored.
func awaitsConfirmation(tx *store.Tx, t *api.Task) bool {
	if !t.MayResume() || t.Confirmed {
		return false
	}
	n, ok := tx.Nodes.Get(t.NodeID)
	return ok && n.Status.State == swarm.NodeStateReady && !n.NoEngine
}

// sameStatus reports whether two task statuses are equal apart from their timestamps, so that a repeated
// status is not treated as a change.
func sameStatus(a, b swarm.TaskStatus) bool {
	a.Timestamp = b.Timestamp
	return a.State == b.State && reflect.DeepEqual(a, b)
}

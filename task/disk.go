package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// stateFile is the name of the file in which a node saves the last desired state of its tasks.
const stateFile = "tasks.json"

// record is the content of stateFile. It lets a daemon recognize its containers when the daemon starts while
// no manager is reachable. It omits endpoints and peers, which tasks do not need, and credentials, which are
// never written to a worker's disk.
type record struct {
	Index     uint64
	ClusterID string
	AddrPools []netip.Prefix
	Node      *api.Node
	Tasks     []*api.Task
	Revisions map[string]*api.Revision // each revision is stored once, even if many tasks use it
	Networks  map[string]*api.Network
	Status    map[string]status // by task ID, as last seen by this node
	// Stay and Data have the fields of the tasks' assignments, by task ID.
	Stay map[string]bool             `json:",omitempty"`
	Data map[string]api.DataLocation `json:",omitempty"`
}

func newRecord(s *api.NodeState, status map[string]status) *record {
	r := &record{
		Index: s.Index, ClusterID: s.ClusterID, AddrPools: s.AddrPools, Node: s.Node,
		Revisions: map[string]*api.Revision{}, Networks: s.Networks, Status: status,
		Stay: map[string]bool{}, Data: map[string]api.DataLocation{},
	}
	for _, a := range s.Tasks {
		r.Tasks = append(r.Tasks, a.Task)
		if a.Stay {
			r.Stay[a.Task.ID] = true
		}
		if a.Data != "" {
			r.Data[a.Task.ID] = a.Data
		}
		if a.Revision != nil {
			r.Revisions[a.Revision.ID] = a.Revision
		}
	}
	return r
}

func (r *record) state() *api.NodeState {
	s := &api.NodeState{
		Index: r.Index, ClusterID: r.ClusterID, AddrPools: r.AddrPools, Node: r.Node,
		Tasks: map[string]*api.Assignment{}, Networks: r.Networks,
	}
	for _, t := range r.Tasks {
		s.Tasks[t.ID] = &api.Assignment{Task: t, Revision: r.Revisions[t.Revision], Stay: r.Stay[t.ID], Data: r.Data[t.ID]}
	}
	return s
}

// load reads the saved task state from disk, or returns nil if there is none. An unreadable file does not
// prevent the daemon from starting, because the managers have the same data.
func (w *Worker) load() *record {
	if w.cfg.StateDir == "" {
		return nil
	}
	path := filepath.Join(w.cfg.StateDir, stateFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var r record
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err != nil {
		w.log.Warn("cannot read the saved tasks; waiting for the managers",
			zap.String("file", path), zap.Error(err))
		return nil
	}
	return &r
}

// save keeps the task state file up to date until ctx is canceled. If a write fails, tasks keep running, the
// last valid file remains, and the next change triggers another attempt.
func (w *Worker) save(ctx context.Context) {
	failing := false
	write := func() {
		err := w.write()
		if err != nil && !failing {
			w.log.Error("cannot save the assigned tasks; a restart without managers would use an outdated list", zap.Error(err))
		}
		failing = err != nil
	}
	for {
		select {
		case <-w.statusStore.save:
			write()
		case <-ctx.Done():
			select {
			case <-w.statusStore.save:
				write()
			default:
			}
			return
		}
	}
}

func (w *Worker) write() error {
	if w.cfg.StateDir == "" {
		return nil
	}
	w.statusStore.mu.Lock()
	state, status := w.statusStore.state, maps.Clone(w.statusStore.status)
	w.statusStore.mu.Unlock()
	if state == nil {
		return nil
	}
	b, err := json.Marshal(newRecord(state, status))
	if err != nil {
		return fmt.Errorf("encode tasks: %w", err)
	}
	if err := os.MkdirAll(w.cfg.StateDir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(w.cfg.StateDir, stateFile), b, 0o600)
}

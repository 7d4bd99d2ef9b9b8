package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/migration"
)

// State writes a cluster's state, and then its project files.
type State struct {
	View    *store.View
	Content control.ContentStore // may be nil
}

// WriteTo implements io.WriterTo. It counts only the bytes of the state.
func (s State) WriteTo(w io.Writer) (int64, error) {
	n, err := s.View.WriteTo(w)
	if err != nil || s.Content == nil {
		return n, err
	}
	return n, s.Content.WriteBackup(w, s.View)
}

// HeaderOf describes the state that a manager saves.
func HeaderOf(v *store.View, self *api.Node) backup.Header {
	current := func(files *store.Table[*api.File]) (n int) {
		for f := range files.All() {
			if !f.Retired && !control.IsSystemFile(f) {
				n++
			}
		}
		return n
	}
	cl := v.Cluster()
	return backup.Header{
		ClusterID: cl.ID, Locked: !cl.Lock.Key.IsZero(),
		Manager: backup.Manager{NodeID: self.ID, Hostname: self.Description.Hostname, Addr: self.Addr},
		Objects: map[api.Kind]int{
			api.KindNode: v.Nodes.Len(), api.KindService: v.Services.Len(), api.KindTask: v.Tasks.Len(), api.KindNetwork: v.Networks.Len(),
			api.KindSecret: current(&v.Secrets), api.KindConfig: current(&v.Configs), api.KindRegistry: v.Registries.Len(), api.KindToken: v.Tokens.Len(),
		},
	}
}

// readState loads the state of a backup into memory, and calls use with it. rest has the project files, which use does
// not have to read.
func readState(ctx context.Context, archive Archive, id string, use func(state *store.Store, rest *bufio.Reader) error) error {
	return pipe(func(w io.Writer) error {
		if err := archive.ReadState(ctx, id, w); err != nil {
			return fmt.Errorf("read the cluster's state from backup %s: %w", id, err)
		}
		return nil
	}, func(r io.Reader) error {
		state, rest := store.New(), bufio.NewReaderSize(r, store.SnapshotBuffer)
		if err := state.Restore(rest); err != nil {
			return err
		}
		if err := migration.Prepare(ctx, state); err != nil {
			return err
		}
		return use(state, rest)
	})
}

// pipe passes what write writes to read, which may stop early. If both fail, the writer's error is the cause.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		_ = w.CloseWithError(err) // It always returns nil.
		written <- err
	}()
	readErr := errors.Join(read(r), r.Close())
	if err := <-written; readErr != nil && err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	return readErr
}

package httpapi

import (
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/backup"
	"shoal/cluster/endpoint"
	"shoal/cluster/store"
	"shoal/service/control"
)

// saveBackup sends a backup of the cluster state. The cluster can keep changing meanwhile, because the backup
// is written from a snapshot.
func (s *server) saveBackup(w http.ResponseWriter, r *request) error {
	v := r.control.View()
	self, ok := v.Nodes.Get(s.node.Status().NodeID)
	if !ok {
		return unavailable("this manager's own node is not in its cluster state yet: repeat the command")
	}
	h := backupHeader(v, self)
	h.Saved, h.Version, h.Behind = time.Now().UTC(), s.build.Version, r.isStale
	if store := r.control.Content; store != nil {
		incomplete := store.PrepareBackup(r.Context(), v)
		h.Incomplete = incomplete[:min(len(incomplete), maxIncomplete)]
	}
	s.note(r.Context(), "save", "backup", "") // Saving a backup is audited because the backup contains all secrets.
	w.Header().Set("Content-Type", endpoint.SaveBackup.ResponseMedia)
	if err := backup.Write(w, h, backupBody{v, r.control.Content}); err != nil {
		s.log.Warn("backup was not sent completely", zap.Error(err))
		// Abort the connection, so that the client does not mistake the partial backup for a complete one.
		panic(http.ErrAbortHandler)
	}
	return nil
}

// maxIncomplete limits the missing project files that the header of a backup names.
const maxIncomplete = 20

// backupBody writes a state, and then its project files.
type backupBody struct {
	view    *store.View
	content control.ContentStore
}

// WriteTo implements io.WriterTo. It counts only the bytes of the state.
func (b backupBody) WriteTo(w io.Writer) (int64, error) {
	n, err := b.view.WriteTo(w)
	if err != nil || b.content == nil {
		return n, err
	}
	return n, b.content.WriteBackup(w, b.view)
}

func backupHeader(v *store.View, self *api.Node) backup.Header {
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

// restoreBackup restores a lost cluster from a backup, with this machine as its manager.
func (s *server) restoreBackup(w http.ResponseWriter, r *request) error {
	if s.inSwarm() {
		return errdefs.ErrFailedPrecondition.WithMessage(backup.NotHere)
	}
	params, err := endpoint.DecodeParams[endpoint.RestoreParams](r.Request)
	if err != nil {
		return err
	}
	at := backup.Addresses{Listen: params.ListenAddr, Advertise: params.AdvertiseAddr, DataPath: params.DataPathAddr}
	h, err := s.node.Restore(r.Context(), at, params.Force, r.Body)
	if err != nil {
		return err
	}
	s.note(r.Context(), "restore", "backup", "")
	return writeJSON(w, http.StatusOK, backup.Restored{Header: h, Unreachable: s.node.UnreachableNodes(r.Context())})
}

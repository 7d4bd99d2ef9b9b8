package httpapi

import (
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/archive"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// saveBackup sends a backup of the cluster state. The cluster can keep changing meanwhile, because the backup
// is written from a snapshot.
func (s *server) saveBackup(w http.ResponseWriter, r *request) error {
	v := r.control.View()
	self, ok := v.Nodes.Get(s.node.Status().NodeID)
	if !ok {
		return unavailable("this manager's own node is not in its cluster state yet: repeat the command")
	}
	h := backups.HeaderOf(v, self)
	h.Saved, h.Version, h.Behind = time.Now().UTC(), s.build.Version, r.isStale
	if store := r.control.Content; store != nil {
		incomplete := store.PrepareBackup(r.Context(), v)
		h.Incomplete = incomplete[:min(len(incomplete), maxIncomplete)]
	}
	s.note(r.Context(), "save", "backup", "") // Saving a backup is audited because the backup contains all secrets.
	w.Header().Set("Content-Type", endpoint.SaveBackup.ResponseMedia)
	if err := backup.Write(w, h, backups.State{View: v, Content: r.control.Content}); err != nil {
		s.log.Warn("backup was not sent completely", zap.Error(err))
		// Abort the connection, so that the client does not mistake the partial backup for a complete one.
		panic(http.ErrAbortHandler)
	}
	return nil
}

// maxIncomplete limits the missing project files that the header of a backup names.
const maxIncomplete = 20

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

// restoreCluster restores a full backup, with this machine as the manager. It returns once the cluster runs. The leader
// then restores the data, and starts the services.
func (s *server) restoreCluster(r *request, in feature.Input[endpoint.RestoreParams, api.RestoreRequest]) (api.RestoreStatus, error) {
	if err := s.checkReplaceable(); err != nil {
		return api.RestoreStatus{}, err
	}
	at := backup.Addresses{Listen: in.Params.ListenAddr, Advertise: in.Params.AdvertiseAddr, DataPath: in.Params.DataPathAddr}
	status, err := backups.RestoreCluster(r.Context(), archive.Open, in.Body, backups.Machine{
		CheckSpace: s.checkSpace,
		Restore: func(state io.Reader) error {
			_, err := s.node.Restore(r.Context(), at, in.Params.Force, state)
			return err
		},
	})
	if err == nil {
		s.note(r.Context(), "restore", "backup", status.Backup)
	}
	return status, err
}

func (s *server) planClusterRestore(r *request, in feature.Body[api.RestoreRequest]) (api.RestorePlan, error) {
	if err := s.checkReplaceable(); err != nil {
		return api.RestorePlan{}, err
	}
	return backups.PlanClusterRestore(r.Context(), archive.Open, in.Body)
}

// checkReplaceable returns an error unless this machine is in no cluster, or alone in an empty one.
func (s *server) checkReplaceable() error {
	if c := s.node.Replica(); c != nil {
		return backups.CheckEmpty(c.View(), s.node.Status().NodeID)
	}
	if s.inSwarm() {
		return errdefs.ErrFailedPrecondition.WithMessage(backup.NotHere)
	}
	return nil
}

// listFullBackups lists the backups at a target. It needs no cluster, so that a user can choose a backup to restore.
func (s *server) listFullBackups(r *request, in feature.Body[api.FullBackupAccess]) ([]api.FullBackup, error) {
	var v *store.View
	if c := s.node.Replica(); c != nil {
		v = c.View()
	}
	return backups.List(r.Context(), archive.Open, in.Body, v)
}

package httpapi

import (
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/clusterapi"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/backup"
)

// leaderOrOwn is like forwardToLeader, but if there is no leader this manager answers from its own
// copy of the state.
func (s *server) leaderOrOwn(w http.ResponseWriter, r *request, route *route) error {
	err := s.forwardToLeader(w, r, route)
	c := callerOf(r.Context())
	if !notApplied(err) || c.way == fromManager {
		return err
	}
	replica := s.node.Replica()
	if replica == nil {
		return err
	}
	if r.control, err = replica.As(c.Caller); err != nil {
		return err
	}
	r.behind = true
	return route.Handler(w, r)
}

// saveBackup sends the cluster's state. Changes go on meanwhile: a view is a copy.
func (s *server) saveBackup(w http.ResponseWriter, r *request) error {
	v := r.control.View()
	self, ok := v.Nodes.Get(s.node.Status().NodeID)
	if !ok {
		return unavailable("this manager does not know itself yet: repeat the command")
	}
	h := backupHeader(v, self)
	h.Saved, h.Version, h.Behind = time.Now().UTC(), s.build.Version, r.behind
	s.note(r.Context(), "save", "backup", "") // it has all secrets
	w.Header().Set("Content-Type", "application/gzip")
	if err := backup.Write(w, h, v); err != nil {
		s.log.Warn("backup was not sent completely", zap.Error(err))
		panic(http.ErrAbortHandler) // the client must not take it for complete
	}
	return nil
}

// backupSaved records that the client has a complete backup.
func (s *server) backupSaved(w http.ResponseWriter, r *request) error {
	var h struct{ Saved time.Time }
	if err := readJSON(w, r.Request, &h); err != nil {
		return err
	}
	return done(w, clusterapi.BackupSaved(r.Context(), r.control, h.Saved))
}

func backupHeader(v *store.View, self *api.Node) backup.Header {
	current := func(files *store.Table[*api.File]) (n int) {
		for f := range files.All() {
			if !f.Retired && !f.IsRelease() {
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

// restoreBackup makes this machine the manager of a cluster that was lost.
func (s *server) restoreBackup(w http.ResponseWriter, r *request) error {
	if s.inSwarm() {
		return errdefs.ErrFailedPrecondition.WithMessage(backup.NotHere)
	}
	var (
		at  backup.Addresses
		err error
	)
	for name, into := range map[string]*string{"listenAddr": &at.Listen, "advertiseAddr": &at.Advertise, "dataPathAddr": &at.DataPath} {
		if *into, err = r.query(name); err != nil {
			return err
		}
	}
	force, err := r.flag("force")
	if err != nil {
		return err
	}
	h, err := s.node.Restore(r.Context(), at, force, r.Body)
	if err != nil {
		return err
	}
	s.note(r.Context(), "restore", "backup", "")
	return writeJSON(w, http.StatusOK, h)
}

package httpapi

import (
	"io"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// deeds is a fake audit log that records the action and object kind of each entry.
type deeds []string

func (d *deeds) Add(e api.AuditEntry) { *d = append(*d, e.Action+" "+e.Kind) }

// TestBackup backs up a cluster both with and without a leader, and restores the backup on a node that is not
// part of a cluster.
func TestBackup(t *testing.T) {
	w := newWorld(t)
	w.handler.(*server).leaderWait = leaderPollInterval
	for _, leads := range []bool{true, false} {
		if !leads {
			w.node.loseLeader(cluster.QuorumLost)
		}
		status, file := w.call("", "GET", "/shoal/backup", "")
		if status != 200 {
			t.Fatalf("%d %s", status, file)
		}
		err := backup.Read(strings.NewReader(file), func(h backup.Header, r io.Reader) error {
			if h.Behind == leads || h.Manager.Hostname != "n1" || h.Version != "test" || h.Objects[api.KindService] != 2 || h.Objects[api.KindSecret] != 2 {
				t.Errorf("leads %v: %+v", leads, h)
			}
			s := store.New()
			if err := s.Restore(r); err != nil {
				return err
			}
			if _, ok := s.View().Services.One(store.ByName, "shop"); !ok {
				t.Error("the service is missing")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if leads {
			if status, answer := w.call("", "POST", "/shoal/backup", `{"Saved":"2026-01-02T03:04:05Z"}`); status != 204 || w.node.store.View().Cluster().BackupAt.Year() != 2026 {
				t.Errorf("%d %s", status, answer)
			}
			continue
		}
		if status, answer := w.call("", "POST", "/shoal/restore", file); status != 400 || !strings.Contains(answer, "swarm leave --force") {
			t.Errorf("in a cluster: %d %s", status, answer)
		}
		w.node.set(NodeStatus{State: swarm.LocalNodeStateInactive}, nil)
		if status, answer := w.call("", "POST", "/shoal/restore", file[:len(file)/2]); status != 400 || !strings.Contains(answer, "is truncated") {
			t.Errorf("half of it: %d %s", status, answer)
		}
		if status, answer := w.call("", "POST", "/shoal/restore", file); status != 400 || !strings.Contains(answer, "is running") {
			t.Errorf("while its cluster runs: %d %s", status, answer)
		}
		did := &deeds{}
		w.handler.(*server).journal = did
		if status, answer := w.call("", "POST", "/shoal/restore?force=true", file); status != 200 || !strings.Contains(answer, `"Hostname":"n1"`) {
			t.Errorf("%d %s", status, answer)
		}
		if len(*did) != 1 || (*did)[0] != "restore backup" {
			t.Errorf("the audit log has %q", *did)
		}
	}
}

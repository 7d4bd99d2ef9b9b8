package membership

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// stoppedMember is a member of which only the parts are used.
type stoppedMember struct {
	Member
	parts *Parts
}

func (m stoppedMember) Parts() *Parts { return m.parts }

// TestInterruptedDemotionKeepsJoining interrupts the demotion of a manager that has no raft log yet, before its
// certificate is replaced. Its daemon can start again only if the identity still says that the manager is joining.
func TestInterruptedDemotionKeepsJoining(t *testing.T) {
	l := newLife(t.TempDir())
	id, _ := lostCluster(t, false)
	id.Joining, id.DataPathPort = true, 4789
	old := &Running{Member: stoppedMember{parts: &Parts{Plan: Plan{Record: NewRecord(l.dir, id)}}}}

	if err := l.startIn(old, swarm.NodeRoleWorker, &clusterapi.NodeCredentials{}, nil); err == nil {
		t.Fatal("the node started without a certificate")
	}
	saved, found, err := loadIdentity(l.dir)
	if err != nil || !found || !saved.Joining {
		t.Errorf("found %v, Joining %v, error %v; want the identity of a joining manager", found, saved.Joining, err)
	}
}

package clusterapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// TestRemovalWaitsForADemotion checks that removing a node waits for a demotion in progress, but only for a
// limited time.
func TestRemovalWaitsForADemotion(t *testing.T) {
	for name, takes := range map[string]time.Duration{"raft lets go in time": 3 * time.Second, "raft does not let go": time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := controltest.New(t)
				node := &api.Node{
					Meta: api.Meta{ID: "node9"}, Role: swarm.NodeRoleManager, Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker},
					Description: swarm.NodeDescription{Hostname: "n9"},
				}
				w.Put(node)
				released := time.AfterFunc(takes, func() {
					now, _ := w.View().Nodes.Get("node9")
					now = api.Clone(now)
					now.Role = swarm.NodeRoleWorker
					w.Put(now)
				})
				defer released.Stop()
				begin := time.Now()
				err := clusterapi.RemoveNode(t.Context(), w.Control, "node9", true)
				if took := time.Since(begin); took != min(takes, clusterapi.DemotionTime) {
					t.Errorf("it took %s", took)
				}
				if takes > clusterapi.DemotionTime {
					controltest.WantError(t, err, errdefs.IsFailedPrecondition, "must be demoted to worker before removal")
				} else if err != nil {
					t.Error(err)
				}
			})
		})
	}
}

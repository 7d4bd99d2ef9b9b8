package volumeapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestWarningAboutNodesThatLag(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{"node2", "node3"} {
		w.editNode(id, func(n *api.Node) {
			n.Role = swarm.NodeRoleManager
			n.Features = append(api.Features(), volumes.LagFeature("each round checks all files"))
		})
	}
	db := w.Create(controltest.Spec("db", mounts("data", haLabel)))
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), db), "shoal.ha can lag by minutes on n2, n3, where each round checks all files")
	w.editNode("node2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), db), "can lag by minutes on n3, where")
	periodic := w.Create(controltest.Spec("web", mounts("files", "shoal.copies=2")))
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), periodic), "")
}

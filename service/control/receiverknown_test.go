package control_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control"
	"shoal/service/control/controltest"
)

// TestReceiverNeedsUpgradedManagers covers a manager with release 0.3.0, which would send alerts in the wrong format.
func TestReceiverNeedsUpgradedManagers(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Node{Meta: api.Meta{ID: "old"}, Role: swarm.NodeRoleManager})
	controltest.WantError(t, control.ReceiverKnown(w.View(), api.ReceiverDiscord), errdefs.IsFailedPrecondition, "runs an older version")
	w.Upgraded("node1", true)
	w.Upgraded("old", true)
	if err := control.ReceiverKnown(w.View(), api.ReceiverDiscord); err != nil {
		t.Error(err)
	}
}

//go:build linux

package membership

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestLeaving(t *testing.T) {
	for name, tt := range map[string]struct {
		rest clusterapi.RemainingManagers
		says string
	}{
		"the last one":              {clusterapi.RemainingManagers{Present: true}, "Removing the last manager erases all current state of the swarm"},
		"nobody needs it":           {clusterapi.RemainingManagers{Managers: 2, Reachable: 2, Present: true}, "Demote it first"},
		"one of two":                {clusterapi.RemainingManagers{Managers: 1, Reachable: 1, Present: true}, "Demote it first"},
		"an even split":             {clusterapi.RemainingManagers{Managers: 1, Present: true}, "Without a Raft quorum your swarm will be inaccessible: the only other manager is not reachable"},
		"one of three is lost":      {clusterapi.RemainingManagers{Managers: 2, Reachable: 1, Present: true}, "of the 2 other managers, 1 are reachable, and 2 are needed for a quorum"},
		"one of four is lost":       {clusterapi.RemainingManagers{Managers: 3, Reachable: 2, Present: true}, "Demote it first"},
		"two of four are lost, too": {clusterapi.RemainingManagers{Managers: 3, Reachable: 1, Present: true}, "--force-new-cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			err := managerLeaveError(tt.rest)
			if !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), tt.says) || !strings.Contains(err.Error(), "--force`") {
				t.Errorf("%v", err)
			}
		})
	}
}

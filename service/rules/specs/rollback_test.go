package specs

import (
	"maps"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRollbackKeepsThePresentMarkOfADataRestore(t *testing.T) {
	var running, restoring swarm.ServiceSpec
	restoring.Labels = map[string]string{api.StoppedLabel: "true", api.RestoringDataLabel: "d1"}
	if got := RolledBack(restoring, &running, time.Now()).Labels; len(got) != 0 {
		t.Errorf("the running service got the labels %v", got)
	}
	if got := RolledBack(running, &restoring, time.Now()).Labels; !maps.Equal(got, restoring.Labels) {
		t.Errorf("the stopped service got the labels %v, want %v", got, restoring.Labels)
	}
}

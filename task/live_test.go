package task

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLiveTasks(t *testing.T) {
	w := New(Config{})
	close(w.restored)
	for id, listening := range map[string]*api.Listening{
		"listens":      {Open: []uint16{80, 81}},
		"no ports":     nil,
		"dead":         nil,
		"closed port":  {Open: []uint16{81}},
		"closed route": {Route: &api.RouteProbe{Open: []uint16{81}}},
	} {
		running := swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: &swarm.ContainerStatus{ContainerID: id}}
		w.statusStore.recordReported(id, status{TaskStatus: running, Listening: listening})
	}
	live := w.LiveTasks(t.Context(), func(id string, _ int) ([]netip.AddrPort, bool) {
		return []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:80")}, id != "dead"
	})
	if !slices.Equal(live, []string{"listens", "no ports"}) {
		t.Errorf("the live tasks are %q", live)
	}
}

package serviceapi_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestPastLogs checks that replaced tasks are recognized as past tasks, so that the last lines of a service's
// log do not include lines from every former task.
func TestPastLogs(t *testing.T) {
	for name, test := range map[string]struct {
		wanted swarm.TaskState // The desired state of the newest task in slots 1 and 2.
		past   []string
	}{
		"runs":           {swarm.TaskStateRunning, []string{"1 old", "2 old", "3 old", "3 last"}},
		"scaled to zero": {swarm.TaskStateShutdown, []string{"1 old", "2 old", "3 old"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			s := w.Create(controltest.Spec("web"))
			put := func(id string, slot int, state, desired swarm.TaskState) {
				w.Put(&api.Task{
					Meta: api.Meta{ID: id}, ServiceID: s.ID, Revision: s.Revision, Slot: slot, NodeID: "node1", DesiredState: desired,
					Status: swarm.TaskStatus{State: state, ContainerStatus: &swarm.ContainerStatus{ContainerID: "c"}},
				})
			}
			for slot := 1; slot <= 3; slot++ {
				put(fmt.Sprint(slot, " old"), slot, swarm.TaskStateFailed, swarm.TaskStateShutdown)
				put(fmt.Sprint(slot, " last"), slot, swarm.TaskStateFailed, swarm.TaskStateShutdown)
			}
			w.Put(&api.Task{Meta: api.Meta{ID: "2 waits"}, ServiceID: s.ID, Revision: s.Revision, Slot: 2, DesiredState: test.wanted})
			state := swarm.TaskStateShutdown
			if test.wanted == swarm.TaskStateRunning {
				state = test.wanted
				put("1 runs", 1, state, test.wanted)
				test.past = append(test.past, "1 last")
			}
			var past []string
			sources, _ := serviceapi.LogSources(w.Control, s.ID)
			for _, source := range sources {
				if source.Past {
					past = append(past, source.TaskID)
				}
			}
			slices.Sort(past)
			slices.Sort(test.past)
			if !slices.Equal(past, test.past) {
				t.Errorf("past are %q, want %q", past, test.past)
			}
		})
	}
}

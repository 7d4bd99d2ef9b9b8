package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestStayingTaskIsShown covers a task that stays assigned to a down node. Task lists and the service's
// explanation must say why the task has no replacement, even after an update.
func TestStayingTaskIsShown(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.StayLabel: "true"} }))
	edge := &api.Node{Meta: api.Meta{ID: "e"}, Features: api.Features(), Status: swarm.NodeStatus{State: swarm.NodeStateDown}}
	edge.Description.Hostname = "shop"
	w.Put(edge, &api.Task{
		Meta: api.Meta{ID: "t"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "e",
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
	})
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })

	tasks, err := serviceapi.Tasks(w.Control, filters.NewArgs(filters.Arg("_up-to-date", "true")))
	if err != nil || len(tasks) != 1 || tasks[0].Status.Err != api.StayingError {
		t.Errorf("tasks %+v, %v", tasks, err)
	}
	e, err := serviceapi.Explain(w.Control, "web")
	if err != nil || e.Running != 0 || len(e.Tasks) != 1 || !strings.Contains(e.Tasks[0].Why, "--availability drain shop") {
		t.Fatalf("explanation %+v, %v", e, err)
	}
	o, err := serviceapi.Overview(w.Control, "web")
	if err != nil || o.Services[0].Running != 0 || o.Services[0].Condition != api.Waiting || o.Services[0].Why != e.Tasks[0].Why {
		t.Errorf("overview %+v, %v", o.Services, err)
	}
}

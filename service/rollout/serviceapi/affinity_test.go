package serviceapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func placedBy(name string, labels ...string) swarm.ServiceSpec {
	return controltest.Spec(name, func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{}
		for _, label := range labels {
			key, value, _ := strings.Cut(label, "=")
			s.Labels[key] = value
		}
	})
}

func TestInvalidAffinity(t *testing.T) {
	global := func(s swarm.ServiceSpec) swarm.ServiceSpec {
		s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		return s
	}
	w := controltest.New(t)
	for want, spec := range map[string]swarm.ServiceSpec{
		"shoal.apart=: must be a name":         placedBy("web", "shoal.apart="),
		"shoal.apart=shop/db: must be a name":  placedBy("web", "shoal.apart=shop/db"),
		"shoal.near=a,b: must be the name":     placedBy("web", "shoal.near=a,b"),
		"shoal.near=web: must name another":    placedBy("web", "shoal.near=web"),
		"cannot have the label shoal.apart=db": placedBy("web", "shoal.apart=db", "shoal.sidecar-of=app"),
		"shoal.apart=db requires the mode":     global(placedBy("web", "shoal.apart=db")),
		"shoal.near=db: a global service":      global(placedBy("web", "shoal.near=db")),
	} {
		if _, err := serviceapi.Create(t.Context(), w.Control, spec, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestExplainAffinity(t *testing.T) {
	w := controltest.New(t)
	for _, name := range []string{"x", "y"} {
		n := &api.Node{Meta: api.Meta{ID: name}, Features: api.Features()}
		n.Description.Hostname, n.Status.State = name, swarm.NodeStateReady
		n.Spec.Labels = map[string]string{"zone": "east"}
		w.Put(n)
	}
	run := func(nodeID string, spec swarm.ServiceSpec) {
		s := w.Create(spec)
		w.Put(&api.Task{
			Meta: api.Meta{ID: spec.Name}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: nodeID,
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
	}
	run("x", placedBy("db1", "shoal.apart=db", "shoal.near=typo"))
	run("x", placedBy("db2", "shoal.apart=db", "shoal.near=db3"))
	run("y", placedBy("db3", "shoal.apart=db"))
	for want, name := range map[string]string{
		"there is no service typo in the same stack":                                           "db1",
		"db1.1, db2.1 share node x":                                                            "db3",
		"db1.1, db2.1, db3.1 share the zone east":                                              "db3",
		"db3 runs on y, which does not accept it (shoal.apart=db: the node has a task of db3)": "db2",
	} {
		if e, err := serviceapi.Explain(w.Control, name); err != nil || !strings.Contains(fmt.Sprint(e.Notes), want) {
			t.Errorf("%s: got %q, %v, want %q", name, e.Notes, err, want)
		}
	}
}

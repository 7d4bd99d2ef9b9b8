package volumeapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

const haLabel = "shoal.ha=true"

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func (w *world) updateError(s *api.Service, options ...option) error {
	request := serviceapi.UpdateRequest{Version: s.Version, Spec: controltest.Spec(s.Spec.Name, options...)}
	return serviceapi.Update(w.T.Context(), w.Control, s.ID, request)
}

func TestHARefusals(t *testing.T) {
	label := func(name, value string) option {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{name: value} }
	}
	w := newWorld(t)
	db := w.Create(controltest.Spec("db"))
	for want, options := range map[string][]option{
		"shoal.ha=maybe: must be true or false":     {mounts("data", "shoal.ha=maybe")},
		"shoal.copies=1: shoal.ha=true requires":    {mounts("data", haLabel, "shoal.copies=1")},
		"shoal.pause=false: shoal.ha=true requires": {mounts("data", haLabel, "shoal.pause=false")},
		"volume log: label shoal.pause=false":       {mounts("data", haLabel), mounts("log", "shoal.pause=false")},
		"label shoal.home=false":                    {mounts("data", haLabel, "shoal.home=false")},
		"it has shoal.exclusive=false":              {mounts("data", haLabel), label(api.ExclusiveLabel, "false")},
		"it has shoal.stay=true":                    {mounts("data", haLabel), label(api.StayLabel, "true")},
	} {
		wantRefusal(t, w.updateError(db, options...), want)
	}
	w.Create(controltest.Spec("other", mounts("files", haLabel)))
	w.follow()
	for _, change := range []api.VolumeChange{{RemoveLabels: []string{api.HALabel}}, {AddLabels: map[string]string{api.HALabel: "false"}}} {
		wantRefusal(t, volumeapi.Update(t.Context(), w.Control, "files", change), "set it in the stack file")
	}
	wantRefusal(t, w.updateError(db, mounts("files"), mounts("log", "shoal.pause=false")), "together with volume files")
}

func TestHAWarnings(t *testing.T) {
	w := newWorld(t)
	db := w.Create(controltest.Spec("db", mounts("data", haLabel)))
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), db), "lowers availability with fewer than 3 managers, and the swarm has 1")
	for _, id := range []string{"node2", "node3"} {
		w.editNode(id, func(n *api.Node) { n.Role = swarm.NodeRoleManager })
	}
	w.follow()
	readOnly := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true }
	w.Create(controltest.Spec("reader", mounts("data", haLabel), readOnly, replicas(2)))
	wantLine(t, "warnings", volumeapi.Warnings(w.View(), db), "")

	tool := w.Create(controltest.Spec("tool", mounts("data"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n1"}}
	}))
	got := strings.Join(volumeapi.Warnings(w.View(), tool), "\n")
	for _, want := range []string{"service tool can keep writing volume data", "may run on only one node"} {
		if !strings.Contains(got, want) {
			t.Errorf("the warnings do not contain %q:\n%s", want, got)
		}
	}
}

func TestStackThatLabelsTwoVolumesDelaysNoFailover(t *testing.T) {
	w, inShop := newWorld(t), controltest.InStack("shop")
	w.Create(controltest.Spec("shop_worker", inShop, mounts("uploads"), mounts("queue")))
	w.follow()
	web := w.Create(controltest.Spec("shop_web", inShop, mounts("uploads", haLabel), mounts("queue", haLabel)))
	if got := strings.Join(volumeapi.Warnings(w.View(), web), "\n"); strings.Contains(got, "can keep writing") {
		t.Errorf("the worker, which gets the labels next, counts as unfenced:\n%s", got)
	}
}

func TestStoppedServiceDelaysNoFailover(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{"node2", "node3"} {
		w.editNode(id, func(n *api.Node) { n.Role = swarm.NodeRoleManager })
	}
	db := w.Create(controltest.Spec("db", mounts("data", haLabel)))
	w.follow()
	w.Create(controltest.Spec("old", mounts("data"), func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) }))
	if got := strings.Join(volumeapi.Warnings(w.View(), db), "\n"); strings.Contains(got, "can keep writing") {
		t.Errorf("a stopped service counts as a writer:\n%s", got)
	}
}

func TestReplicaOfALostNodeIsNotInSync(t *testing.T) {
	const age = 5 * time.Second
	w := newWorld(t)
	w.Create(controltest.Spec("db", mounts("data", haLabel)))
	w.follow()
	v, _ := w.View().Volumes.One(store.ByName, "data")
	v = api.Clone(v)
	v.Home = "node2"
	v.Copies = []api.VolumeCopy{{NodeID: "node3", At: time.Now().Add(-age), TriedAt: time.Now(), Continuous: true}}
	w.Put(v)
	if lag := volumeapi.In(w.View())[0].Copies[0].Lag; lag != 0 {
		t.Errorf("the replica of an idle volume is %s behind", lag)
	}
	w.editNode("node2", func(n *api.Node) { n.Status.State = swarm.NodeStateDown })
	if lag := volumeapi.In(w.View())[0].Copies[0].Lag; lag < age {
		t.Errorf("the lag is %s, want the age of the replica", lag)
	}
}

func TestHAOnSharedStorageWarns(t *testing.T) {
	w := newWorld(t)
	db := w.Create(controltest.Spec("db", mounts("data", haLabel)))
	w.follow()
	w.editVolume("data", func(v *api.Volume) { v.State, v.Home = api.VolumeShared, "" })
	if got := strings.Join(volumeapi.Warnings(w.View(), db), "\n"); !strings.Contains(got, "does not keep the writers on one node") {
		t.Errorf("the warnings are:\n%s", got)
	}
}

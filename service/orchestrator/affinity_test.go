package orchestrator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// inApartWorld is inWorld with nodes that know the placement labels.
func inApartWorld(t *testing.T, nodes int, f func(w *world)) {
	t.Helper()
	inWorld(t, nodes, func(w *world) {
		for i := range nodes {
			w.setNode(fmt.Sprint("n", i+1), func(n *api.Node) { n.Features = api.Features() })
		}
		f(w)
	})
}

func withLabel(label, value string) option {
	return func(s *swarm.ServiceSpec) { s.Labels[label] = value }
}

var apart = withLabel(api.ApartLabel, "db")

// putServices creates or updates services in one transaction. Each has one replica by default.
func (w *world) putServices(names, image string, options ...option) {
	w.update(func(tx *store.Tx) error {
		for name := range strings.FieldsSeq(names) {
			s := &api.Service{Meta: api.Meta{ID: name}}
			old, exists := tx.Services.Get(name)
			if exists {
				s = api.Clone(old)
				s.Previous, s.PreviousRevision = &old.Spec, old.Revision
			}
			s.Spec = swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name, Labels: map[string]string{}}}
			s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
			for _, o := range append([]option{replicas(1)}, options...) {
				o(&s.Spec)
			}
			s.Revision = name + "-" + image
			if exists {
				RequestRollout(s, old, time.Now())
			} else {
				RecordCreation(s, time.Now())
			}
			if _, stored := tx.Revisions.Get(s.Revision); !stored {
				if err := tx.Put(&api.Revision{Meta: api.Meta{ID: s.Revision}, ServiceID: name, Number: s.Version + 1, Spec: s.Spec}); err != nil {
					return err
				}
			}
			if err := tx.Put(s); err != nil {
				return err
			}
		}
		return nil
	})
}

// expectPlaces compares the running tasks with a sorted list of REVISION@NODE.
func (w *world) expectPlaces(want string) {
	w.t.Helper()
	var places []string
	for _, t := range w.tasks(isRunning) {
		places = append(places, t.Revision+"@"+t.NodeID)
	}
	slices.Sort(places)
	if got := strings.Join(places, " "); got != want {
		w.t.Fatalf("running %q, want %q%s", got, want, w.dump())
	}
}

func (w *world) setAvailability(to swarm.NodeAvailability, ids ...string) {
	for _, id := range ids {
		w.setNode(id, func(n *api.Node) { n.Spec.Availability = to })
	}
}

// putHome stores the volume "NAME" of the service NAME, which the option ownVolume mounts.
func (w *world) putHome(name, nodeID string, operation *api.VolumeOperation) {
	w.update(func(tx *store.Tx) error {
		vol := &api.Volume{Meta: api.Meta{ID: name}, Name: name, Home: nodeID, Services: []string{name}, Operation: operation}
		if old, ok := tx.Volumes.Get(name); ok {
			vol.Meta = old.Meta
		}
		return tx.Put(vol)
	})
}

func ownVolume(s *swarm.ServiceSpec) { writes(s.Name, nil)(s) }

func (w *world) expectTaskError(text string) {
	w.t.Helper()
	if len(w.tasks(func(t *api.Task) bool { return strings.Contains(t.Status.Err, text) })) == 0 {
		w.t.Fatalf("no task says %q%s", text, w.dump())
	}
}

func TestApartUsesZonesAndThenNodes(t *testing.T) {
	inApartWorld(t, 3, func(w *world) {
		for id, zone := range map[string]string{"n1": "east", "n2": "east", "n3": "west"} {
			w.setNode(id, func(n *api.Node) { n.Spec.Labels = map[string]string{"zone": zone} })
		}
		w.putServices("a b c d", "1", apart)
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 b-1@n3 c-1@n2")
		w.expectTaskError("no suitable node (shoal.apart=db: the group already has a member on 3 nodes)")
		w.putServices("b", "1")
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 b-1@n3 c-1@n2 d-1@n3")
		w.expectQuiet()
	})
}

func TestApartIgnoresOtherStacksAndCanaries(t *testing.T) {
	inApartWorld(t, 1, func(w *world) {
		w.putServices("a", "1", apart)
		w.putServices("b", "1", apart, withLabel(api.StackLabel, "preview"))
		w.putServices("c", "1", apart, withLabel(api.CanaryOfLabel, "a"))
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 b-1@n1 c-1@n1")
	})
}

func TestApartKeepsNodeForMemberWithData(t *testing.T) {
	inApartWorld(t, 1, func(w *world) {
		w.putHome("b", "n1", nil)
		w.setAvailability(swarm.NodeAvailabilityDrain, "n1")
		w.putServices("a", "1", apart)
		w.putServices("b", "1", apart, ownVolume)
		w.wait(time.Minute)
		w.setAvailability(swarm.NodeAvailabilityActive, "n1")
		w.wait(time.Minute)
		w.expectPlaces("b-1@n1")
	})
}

func TestMembersWithDataOnOneNodeRunAndDrain(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		w.putHome("a", "n1", nil)
		w.putHome("b", "n1", nil)
		w.putServices("a b", "1", apart, ownVolume)
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 b-1@n1")
		w.setAvailability(swarm.NodeAvailabilityDrain, "n1")
		w.wait(time.Minute)
		w.expectPlaces("")
	})
}

func TestNearWaitsForItsTargetAndFallsBack(t *testing.T) {
	inApartWorld(t, 3, func(w *world) {
		inShop := withLabel(api.StackLabel, "shop")
		w.putServices("shop_web", "1", inShop, withLabel(api.NearLabel, "db"), replicas(3), atMostPerNode(2))
		w.wait(time.Second)
		w.putServices("shop_db", "1", inShop, constrained("node.hostname==n3"))
		w.putServices("other", "1", withLabel(api.NearLabel, "shop_db"))
		w.wait(time.Minute)
		w.expectPlaces("other-1@n2 shop_db-1@n3 shop_web-1@n1 shop_web-1@n3 shop_web-1@n3")
	})
}

func TestRebalanceFollowsAddedLabels(t *testing.T) {
	inApartWorld(t, 2, func(w *world) {
		w.putServices("a b c d", "1")
		w.wait(time.Minute)
		w.putServices("a c", "1", apart)
		w.putServices("d", "1", withLabel(api.NearLabel, "c"))
		w.wait(time.Minute)
		w.expectPlaces("a-1@n1 b-1@n2 c-1@n1 d-1@n2")
		for name, want := range map[string]string{"a": "n2", "d": "n1"} {
			s, _ := w.store.View().Services.Get(name)
			if moves := Balance(w.store.View(), []*api.Service{s}); len(moves) != 1 || moves[0].To != want {
				t.Errorf("%s: moves %+v, want one to %s", name, moves, want)
			}
		}
	})
}

package alert

import (
	"strconv"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestAlertList(t *testing.T) {
	inWorld(t, func(w *world) {
		list := func() api.AlertList { return Watcher{Control: w.Control, Disks: w.disks}.Alerts(w.T.Context()) }
		w.set(func() { w.used = 95 })
		w.expect(2*time.Minute, "+disk "+list().Firing[0].Name)
		firing := list()
		if len(firing.Firing) != 1 || firing.Firing[0].Since.IsZero() || len(firing.Past) != 0 || !firing.Recorded {
			w.T.Fatalf("while the disk is full: %+v", firing)
		}

		w.depose()
		w.lead()
		w.set(func() { w.used = 50 })
		time.Sleep(3 * time.Minute)
		if got := list(); len(got.Firing) != 0 || len(got.Past) != 1 || got.Past[0].Alert != firing.Firing[0] {
			w.T.Fatalf("after another leader has resolved %+v: %+v", firing.Firing[0], got)
		}

		if err := Remove(w.T.Context(), w.Control, "webhook"); err != nil {
			w.T.Fatal(err)
		}
		w.node("gone", swarm.NodeStateDown, swarm.NodeAvailabilityActive)
		if got := list(); len(got.Firing) != 1 || got.Firing[0].Kind != kindNode || got.Recorded {
			w.T.Fatalf("without a receiver: %+v", got)
		}
		time.Sleep(2 * time.Minute)
		w.node("gone", swarm.NodeStateReady, swarm.NodeAvailabilityActive)
		time.Sleep(2 * time.Minute)
		if got := list(); len(got.Firing) != 0 || len(got.Past) != 1 || got.Past[0].Kind != kindNode {
			w.T.Fatalf("after the node has returned, without a receiver: %+v", got)
		}

		w.set(func() { w.used = 95 })
		rules := []api.Rule{{Verbs: []string{"read"}, Kinds: []string{"service"}}}
		w.Put(&api.Role{Meta: api.Meta{ID: "services"}, Name: "services", Rules: rules})
		limited := Watcher{Control: w.WithToken(api.TokenRequest{Role: "services"}), Disks: w.disks}
		if got := limited.Alerts(w.T.Context()); len(got.Firing)+len(got.Past) != 0 {
			w.T.Fatalf("a role that cannot read nodes sees %+v", got)
		}
	})
}

func TestHistoryIsBounded(t *testing.T) {
	var history []api.AlertRecord
	for i := range 2 * maxHistory {
		history = recorded(history, []api.Alert{{Kind: kindUpdate, Name: "web", Occasion: strconv.Itoa(i)}}, nil, time.Now())
	}
	if len(history) != maxHistory || history[maxHistory-2].Until.IsZero() || !history[maxHistory-1].Until.IsZero() {
		t.Errorf("only the last of %d records must be firing: %+v", maxHistory, history)
	}
}

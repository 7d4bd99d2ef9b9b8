package floatingip

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// fakeLinks simulates probes of the local network. For each node that replies, it stores whether the node
// that holds the floating IP is reachable on that node's local network.
type fakeLinks struct {
	onLink    map[string]bool
	questions int
}

func (f *fakeLinks) Taken(_ context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	replies := map[string][]api.TakenAddr{}
	for _, id := range nodeIDs {
		f.questions += len(all)
		answered, replied := f.onLink[id]
		if replied {
			replies[id] = nil
		}
		if answered && len(all) > 0 {
			replies[id] = []api.TakenAddr{{Addr: all[0]}}
		}
	}
	return replies
}

// TestSurvey covers two sites whose routers have the same MAC address.
func TestSurvey(t *testing.T) {
	addr := netip.MustParsePrefix("192.0.2.10/24")
	all := nodes{"a": behind("a", "vrrp"), "b": behind("b", "vrrp"), "c": behind("c", "vrrp")}
	all["a"].HeldAddrs = []api.HeldAddr{{Addr: addr.Addr()}}
	cl := &api.Cluster{Meta: api.Meta{ID: "cluster"}, AddressHolders: []api.AddressHolder{{Addr: addr, NodeID: "a", Site: "vrrp"}}}
	cl.Spec.Labels = map[string]string{api.AddressesLabel: addr.String()}
	links := &fakeLinks{onLink: map[string]bool{"b": false, "c": false}}
	s := &survey{store: store.New(), links: links}
	if err := s.store.Update(t.Context(), func(tx *store.Tx) error {
		return errors.Join(tx.Put(cl), tx.Put(api.Clone(all["a"])), tx.Put(api.Clone(all["b"])), tx.Put(api.Clone(all["c"])))
	}); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	round := func(why string, questions int, offLink ...string) {
		t.Helper()
		links.questions = 0
		s.round(t.Context(), now)
		if got := s.store.View().Cluster().AddressHolders[0].OffLink; !slices.Equal(got, offLink) || links.questions != questions {
			t.Errorf("%s: %v after %d questions, want %v after %d", why, got, links.questions, offLink, questions)
		}
	}
	round("the holder's host was just lost", 0)
	links.onLink = map[string]bool{"a": true, "b": false, "c": true}
	round("the holder lives", 2, "b")
	round("nothing has changed", 0, "b")

	all["a"].Status.State = swarm.NodeStateDown
	moved := Plan(cl.FloatingAddresses(), s.store.View().Cluster().AddressHolders, all, "")
	if show(moved) != "10=c" || !slices.Equal(moved[0].OffLink, []string{"b"}) {
		t.Errorf("after the loss of the holder: %+v", moved)
	}
	if got := Plan(addresses(t, "192.0.2.10/24,constraint=node.id==b"), moved, all, ""); show(got) != "10=b" || len(got[0].OffLink) > 0 {
		t.Errorf("after a move to the other site: %+v", got)
	}

	links.onLink["b"], now = true, now.Add(surveyAgain)
	round("an answer had got lost", 1)
}

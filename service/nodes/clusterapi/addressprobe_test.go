package clusterapi_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// links mocks the probe for IP addresses that are already in use. It holds the IP addresses of other
// machines, keyed by the node that detects them.
type links struct {
	taken map[string][]api.TakenAddr
	asked string // The arguments of the last probe request.
}

func (l *links) Taken(_ context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	l.asked = fmt.Sprint(all, nodeIDs)
	answers := map[string][]api.TakenAddr{}
	for _, id := range nodeIDs {
		answers[id] = slices.DeleteFunc(slices.Clone(l.taken[id]), func(t api.TakenAddr) bool { return !slices.Contains(all, t.Addr) })
	}
	return answers
}

func TestTakenAddresses(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true) // This node has no address in any subnet.
	first, _ := w.View().Nodes.Get("node1")
	node := func(i int, state swarm.NodeState, held ...api.HeldAddr) {
		n := api.Clone(first)
		n.ID, n.Description.Hostname, n.Role, n.Status.State = fmt.Sprint("node", i), fmt.Sprint("n", i), swarm.NodeRoleWorker, state
		n.HostAddrs, n.HeldAddrs = []api.HostAddr{{Interface: "eth0", Addr: netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i))}}, held
		w.Put(n)
	}
	node(2, swarm.NodeStateDown)
	for i := 3; i <= 6; i++ {
		node(i, swarm.NodeStateReady)
	}
	taken := api.TakenAddr{Addr: netip.MustParsePrefix("192.0.2.10/24"), Interface: "eth0", MAC: "02:00:00:00:00:01"}
	l := &links{taken: map[string][]api.TakenAddr{"node4": {taken}}}
	w.Links = l

	version := w.View().Cluster().Version
	controltest.WantError(t, giveAddresses(t, w, "192.0.2.9/24;192.0.2.10/24"), errdefs.IsAlreadyExists,
		"--address 192.0.2.10/24: another machine already uses this IP address: 02:00:00:00:00:01 answered a probe from node n4 on interface eth0. Choose an unused IP address")
	controltest.WantError(t, giveAddresses(t, w, "192.0.2.3/24"), errdefs.IsAlreadyExists, "node n3, on interface eth0. Choose an unused IP address. To move this IP address")
	if w.View().Cluster().Version != version {
		t.Error("a refused request was stored")
	}

	accepts := func(why, text, asked string) {
		t.Helper()
		l.asked = ""
		if err := giveAddresses(t, w, text); err != nil || l.asked != asked {
			t.Errorf("%s: %v; the question was %q, want %q", why, err, l.asked, asked)
		}
	}
	accepts("a free one", "192.0.2.9/24", "[192.0.2.9/24] [node3 node4 node5]")
	accepts("taken only where it may not be", "192.0.2.9/24;192.0.2.10/24,constraint=node.id==node6;192.0.2.11/24",
		"[192.0.2.10/24 192.0.2.11/24] [node3 node4 node5 node6]")
	accepts("another constraint", "192.0.2.10/24", "")
	node(3, swarm.NodeStateReady, api.HeldAddr{Addr: taken.Addr.Addr()})
	accepts("removed", "", "")
	accepts("added again before its node has released it", "192.0.2.10/24", "")
	accepts("no node can ask", "192.0.2.12/24,constraint=node.id==node2", "")
}

// TestAddressesOfANewCluster checks that floating IPs in a "swarm init" request are validated in the same way
// as in a cluster update.
func TestAddressesOfANewCluster(t *testing.T) {
	own := []api.HostAddr{{Interface: "eth0", Addr: netip.MustParsePrefix("192.0.2.1/24")}}
	l := &links{taken: map[string][]api.TakenAddr{"n": {{Addr: netip.MustParsePrefix("192.0.2.10/24"), Interface: "eth0", MAC: "02:00:00:00:00:01"}}}}
	for text, says := range map[string]string{
		"192.0.2.9/24": "<nil>",
		"192.0.2.9/24,constraint=node.role==manager": "<nil>",
		"192.0.2.10/24":                         "another machine already uses this IP address: 02:00:00:00:00:01 answered a probe from node h1 on interface eth0",
		"192.0.2.1/24":                          "already configured on node h1",
		"10.56.0.9/24":                          "of network ingress",
		"198.51.100.9/24":                       "no node has an interface in 198.51.100.0/24: h1 is in 192.0.2.0/24",
		"192.0.2.9/24,constraint=node.labels.x": "is not of the form field==value",
		"192.0.2.9/24,constraint=node.labels.edge==on": "no node satisfies the constraint node.labels.edge==on",
	} {
		cfg := clusterapi.BootstrapConfig{ClusterID: "c", NodeID: "n", IngressID: "i", Addr: "192.0.2.1:2377"}
		cfg.Description.Hostname, cfg.Request.Spec.Labels = "h1", map[string]string{api.AddressesLabel: text}
		first, err := clusterapi.Bootstrap(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := first.CheckAddresses(t.Context(), own, l); !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("%s: %v, want %s", text, err, says)
		}
		if first.Cluster.Spec.Labels[api.AddressesLabel] != text || first.Node.Status.State != swarm.NodeStateUnknown || first.Node.Version != 0 {
			t.Errorf("%s: the check has changed the first objects", text)
		}
	}
}

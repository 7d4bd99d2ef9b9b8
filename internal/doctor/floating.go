package doctor

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// floating reports which node holds each of the cluster's floating IPs.
func (f *findings) floating(all []api.AddressStatus) {
	for _, a := range all {
		subject, node := "address "+a.Address, cmp.Or(a.Node, a.NodeID)
		addr, _, _ := strings.Cut(a.Address, "/")
		switch {
		case a.Held && len(a.OtherSite) > 0:
			f.ok(
				CheckAddresses,
				subject,
				fmt.Sprintf("the floating IP is held by node %s, and does not move to nodes at another site: %s", node, abbreviateNames(a.OtherSite)),
			)
		case a.Held:
			f.ok(CheckAddresses, subject, "the floating IP is held by node "+node)
		case a.Problem != "" && len(a.OtherSite) > 0:
			f.fail(
				CheckAddresses,
				subject,
				fmt.Sprintf("%s; the floating IP does not move to nodes at another site: %s", oneLine(a.Problem), abbreviateNames(a.OtherSite)),
				fmt.Sprintf(
					`repair or start a node at the floating IP's site. If the other nodes are in the same LAN, run "shoal swarm update --address %s,site=any"`,
					a.Address,
				),
			)
		case a.Problem == "":
			f.warn(CheckAddresses, subject, fmt.Sprintf("node %s is about to take over the floating IP", node), "run this check again in a moment; "+
				"if the warning persists, see the daemon's log on that node")
		case node == "":
			f.fail(
				CheckAddresses,
				subject,
				"no node holds the floating IP: "+oneLine(a.Problem),
				fmt.Sprintf(`make sure that a suitable node is up, or choose another floating IP: "shoal swarm update --address-rm %s --address ..."`, addr),
			)
		default:
			f.fail(CheckAddresses, subject, fmt.Sprintf("the floating IP does not work on node %s: %s", node, oneLine(a.Problem)),
				fmt.Sprintf(`fix the cause; the node retries automatically. Or choose another floating IP: "shoal swarm update --address-rm %s --address ..."`, addr))
		}
	}
}

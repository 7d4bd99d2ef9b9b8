package doctor

import (
	"fmt"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// addresses reports the cluster networks whose subnets overlap with IP ranges that this host already uses.
func (f *findings) addresses(all []api.RangeConflict, hiding []HidingSubnet) {
	for _, h := range hiding {
		f.hidingSubnet(h)
	}
	for _, c := range all {
		subject := fmt.Sprintf("network %s (%s)", c.Network, c.Subnet)
		text := fmt.Sprintf("this host already uses the overlapping range %s", c.Range)
		give := "move this host's network to another IP range"
		if c.Range.Use == api.RangeContainers {
			give = `move the Docker network to another IP range (for the network named bridge, set "bip" in /etc/docker/daemon.json; recreate other networks with --subnet)`
		}
		todo := give + `, or recreate the cluster's network with another --subnet`
		if c.Evades {
			todo = fmt.Sprintf(
				`new tasks get IP addresses outside the overlapping range: run "shoal service update --force SERVICE" to replace the existing tasks of a service on network %s; or %s`,
				c.Network,
				give,
			)
		}
		switch {
		case c.Range.Use != api.RangeContainers:
			f.warn(CheckAddresses, subject, text+": this node cannot reach a host in that range if a task has the same IP address", todo)
		case c.Tasks == 0:
			f.warn(CheckAddresses, subject, text+": tasks on this network are not scheduled on this node", todo)
		default:
			f.fail(CheckAddresses, subject, fmt.Sprintf("%s: requests for a local container in that range may instead reach one "+
				"of %d tasks with IP addresses in the range", text, c.Tasks), todo)
		}
	}
	if len(all)+len(hiding) == 0 {
		f.ok(CheckAddresses, "networks", "no cluster network overlaps with an IP range that this host uses")
	}
}

// HidingSubnet is a subnet of a cluster network that makes machines behind the host's default gateway unreachable.
type HidingSubnet struct {
	Network      string
	Ingress      bool
	Subnet       netip.Prefix
	DNSServer    netip.Addr   // a DNS server of the host that is in the subnet, if any
	Neighborhood netip.Prefix // the range around the host's IP address, if the subnet overlaps it
}

func (f *findings) hidingSubnet(h HidingSubnet) {
	subject := fmt.Sprintf("network %s (%s)", h.Network, h.Subnet)
	todo := `remove the network and create it again with another subnet; for a Compose project, run "shoal down" and "shoal up"`
	if h.Ingress {
		todo = fmt.Sprintf(`remove the services with published ports or routes, run "shoal network rm %s" and `+
			`"shoal network create -d overlay --ingress %[1]s", and deploy the services again`, h.Network)
	}
	if h.DNSServer.IsValid() {
		text := fmt.Sprintf("the subnet contains this host's DNS server %s, so queries of the host and its tasks may not reach it", h.DNSServer)
		f.warn(CheckAddresses, subject, text, todo)
		return
	}
	text := fmt.Sprintf("the subnet overlaps %s, which may be this host's VPC or LAN: "+
		"machines in the subnet and this node cannot reach each other", h.Neighborhood)
	f.warn(CheckAddresses, subject, text, "if there are such machines, "+todo)
}

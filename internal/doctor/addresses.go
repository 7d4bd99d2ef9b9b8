package doctor

import (
	"fmt"

	"shoal/cluster/api"
)

// addresses reports the cluster networks whose subnets overlap with IP ranges that this host already uses.
func (f *findings) addresses(all []api.RangeConflict) {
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
	if len(all) == 0 {
		f.ok(CheckAddresses, "networks", "no cluster network overlaps with an IP range that this host uses")
	}
}

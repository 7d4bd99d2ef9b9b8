package nodeadd

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os/exec"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// findPublicAddr returns the public IPv4 address at which ssh has reached the host, or the zero address.
func (h *host) findPublicAddr(ctx context.Context) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// With -G, ssh prints its configuration for the host, and does not connect. Failures leave the address unknown.
	config, _ := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, h.sshArgs()...)...).Output()
	return publicAddrOf(h.account, string(config), func(name string) []netip.Addr {
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", name)
		return found
	})
}

// publicAddrOf compares both ends of an SSH connection. Behind 1:1 NAT, only the client knows the public address.
func publicAddrOf(server account, sshConfig string, resolve func(name string) []netip.Addr) netip.Addr {
	if server.serverAddr.Is4() && api.Public(server.serverAddr) {
		return server.serverAddr
	}
	config := parseValues(strings.NewReplacer(" ", "=", "\r", "").Replace(sshConfig))
	// A translated port belongs to a gateway, and a proxy may resolve the name differently.
	isDirect := config["port"] == server.serverPort && config["proxycommand"] == "" && config["proxyjump"] == ""
	if !isDirect || config["hostname"] == "" {
		return netip.Addr{}
	}
	if found := resolve(config["hostname"]); len(found) == 1 && api.Public(found[0].Unmap()) {
		return found[0].Unmap()
	}
	return netip.Addr{}
}

// needsPublicAddr reports whether the label would add anything to a node. An existing label may be the user's choice.
func needsPublicAddr(node swarm.Node, addr netip.Addr) bool {
	return addr.IsValid() && node.Spec.Labels[api.PublicAddrLabel] == "" && node.Status.Addr != addr.String()
}

// recordPublicAddr labels a node with the public address that its plan has.
func (o *operation) recordPublicAddr(ctx context.Context, h *host) error {
	if !h.plan.publicAddr.IsValid() {
		return nil
	}
	// The update fails if the node's status has changed since the read.
	err := waitFor(ctx, healthTimeout, func() error {
		node, err := client.GetDocker[swarm.Node](ctx, o.cluster.manager, "/nodes/"+h.nodeID)
		if err != nil || !needsPublicAddr(node, h.plan.publicAddr) {
			return err
		}
		labels := map[string]string{}
		maps.Copy(labels, node.Spec.Labels)
		labels[api.PublicAddrLabel] = h.plan.publicAddr.String()
		node.Spec.Labels = labels
		path := fmt.Sprintf("/nodes/%s/update?version=%d", node.ID, node.Version.Index)
		_, err = client.PostDocker[endpoint.None](ctx, o.cluster.manager, path, node.Spec)
		return err
	})
	if err != nil {
		return fmt.Errorf("record the public IP address %s: %w", h.plan.publicAddr, err)
	}
	return nil
}

// withPlannedAddr returns a node with the label that this run will give it, so that the checks can use the address.
func (o *operation) withPlannedAddr(node swarm.Node) swarm.Node {
	for _, h := range o.hosts {
		if h.facts.swarm.NodeID == node.ID && needsPublicAddr(node, h.plan.publicAddr) {
			node.Spec.Labels = map[string]string{api.PublicAddrLabel: h.plan.publicAddr.String()}
		}
	}
	return node
}

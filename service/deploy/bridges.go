package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// Instructions for Docker Compose say "docker network create proxy" before several projects name that network as external.
// That creates a bridge on one node. If nothing would be lost, a deployment replaces it by an overlay network with the same
// name, to which plain containers can attach, too.

// findBridges returns the external networks of the stack that are bridges of the connected node, and that the deployment
// can replace. The error names the other local networks, and says how the user can replace them.
func (d *deployment) findBridges(ctx context.Context) (bridges []network.Summary, wrong error) {
	if len(d.stack.External) == 0 {
		return nil, nil
	}
	networks, err := d.docker.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, name := range d.stack.External {
		find := func(scope string) int {
			return slices.IndexFunc(networks, func(n network.Summary) bool { return n.Scope == scope && n.Name == name })
		}
		_, isPredefined := api.Predefined(name)
		local := find("local")
		if local < 0 || find("swarm") >= 0 || isPredefined || !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		wrong = errors.Join(wrong, d.checkBridge(ctx, networks[local]))
		bridges = append(bridges, networks[local])
	}
	return bridges, wrong
}

// checkBridge returns an error unless the deployment can replace an external network that is local to a node.
func (d *deployment) checkBridge(ctx context.Context, local network.Summary) error {
	if local.Driver != network.NetworkBridge {
		const text = `network %q is declared as external, but it is a %s network of one node: replace it with "shoal network rm %[1]s" ` +
			`and "shoal network create --scope swarm -d %[2]s %[1]s", to which you must add the network's other options`
		return d.stack.ErrorAt("network", local.Name, text, local.Name, local.Driver)
	}
	if why := d.whyBridgeStays(ctx, local); why != "" {
		const text = `network %q is declared as external, but it is a bridge on one node%s: once no container is connected to it, ` +
			`replace it with "shoal network rm %[1]s" and "shoal network create -d overlay --attachable%[3]s %[1]s"`
		return d.stack.ErrorAt("network", local.Name, text, local.Name, why, d.overlayFlags(local))
	}
	return nil
}

// addBridges adds the replacement of bridges to a plan. No container uses them, and services cannot, so it asks nothing.
func (p *Plan) addBridges(bridges []network.Summary) {
	p.bridges = bridges
	for _, bridge := range bridges {
		p.Notes = append(p.Notes, bridgeNote(bridge))
	}
}

func bridgeNote(bridge network.Summary) string {
	return fmt.Sprintf("The external network %s is an unused bridge on one node, so it is replaced by an attachable overlay network "+
		"with the same name and another subnet", bridge.Name)
}

// overlayFlags returns the flags of "network create" that keep what services rely on in a bridge.
func (d *deployment) overlayFlags(bridge network.Summary) (flags string) {
	if bridge.Internal {
		flags += " --internal"
	}
	if bridge.EnableIPv6 {
		flags += " --ipv6"
	}
	if d.hasFixedAddressOn(bridge.Name) {
		for _, pool := range bridge.IPAM.Config {
			flags += " --subnet " + pool.Subnet
		}
	}
	return flags
}

// whyBridgeStays returns the end of a sentence that says why a deployment must not replace a bridge, or "".
func (d *deployment) whyBridgeStays(ctx context.Context, bridge network.Summary) string {
	switch {
	case d.stack.Semantics != compose.ComposeSemantics || d.Unattended:
		return ", which services cannot use"
	case d.hasFixedAddressOn(bridge.Name):
		return ", and services need its subnet"
	}
	for option := range bridge.Options {
		if strings.HasPrefix(option, "com.docker.network.bridge.") || strings.HasPrefix(option, "com.docker.network.driver.") {
			return ", and has the option " + option
		}
	}
	if project := bridge.Labels[labelComposeProject]; project != "" {
		return ", and belongs to the Docker Compose project " + project
	}
	// Stopped containers count, too. They refer to the network by its ID, and would not start again.
	users, err := d.docker.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("network", bridge.Name))})
	switch {
	case err != nil:
		return ", and its containers cannot be listed"
	case len(users) > 0:
		return ", and container " + containerName(users[0]) + " uses it"
	}
	return ""
}

func (d *deployment) hasFixedAddressOn(name string) bool {
	isFixed := func(a swarm.NetworkAttachmentConfig) bool { return a.Target == name && api.FixedAddress(a).IsValid() }
	return slices.ContainsFunc(d.stack.Services, func(s compose.Service) bool { return slices.ContainsFunc(s.Spec.TaskTemplate.Networks, isFixed) })
}

// overlayFor returns the options of the overlay network that replaces a bridge.
func overlayFor(bridge network.Summary) network.CreateOptions {
	options := network.CreateOptions{Driver: api.OverlayDriver, Attachable: true, Internal: bridge.Internal, Labels: bridge.Labels}
	if bridge.EnableIPv6 {
		options.EnableIPv6 = new(true)
	}
	return options
}

// planWithNetworks returns the plan of a deployment. If the plan replaces bridges, it does that once the plan is accepted,
// and plans again: the leader runs the rest, and does not see the connected node's networks.
func (d *deployment) planWithNetworks(ctx context.Context) (*Plan, error) {
	plan, err := d.plan(ctx, d.stack)
	if err != nil || len(plan.bridges) == 0 || plan.Refused() != nil {
		return plan, err
	}
	if err := d.confirmPlan(ctx, plan); err != nil {
		return nil, err
	}
	for _, bridge := range plan.bridges {
		if err := d.docker.NetworkRemove(ctx, bridge.ID); err != nil {
			return nil, fmt.Errorf("remove the bridge network %s: %w", bridge.Name, err)
		}
		if _, err := d.docker.NetworkCreate(ctx, bridge.Name, overlayFor(bridge)); err != nil {
			return nil, fmt.Errorf("create the overlay network %s in place of the removed bridge: %w", bridge.Name, err)
		}
		d.emit(events.Notice(bridgeNote(bridge)))
	}
	return d.plan(ctx, d.stack)
}

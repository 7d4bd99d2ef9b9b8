package deploy

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// This file decides which published ports and external networks a preview environment gets. The leader refuses those that
// the owner of the original stack has not allowed; see serviceapi/exposure.go.

// ports lets the cluster choose the published port numbers of a preview's service, and leaves out the ports that are not
// meant for everyone.
func (c *previewConverter) ports(s *swarm.ServiceSpec) {
	hostIPs := api.HostIPsOf(s.Labels)
	// The label cannot name a port without a number, so it says for all ports whether they are public on purpose.
	mayBypassLogin := len(route.Guards(s.Labels)) > 0 && len(route.UnboundTCPPorts(s)) > 0
	isOnPurpose := len(hostIPs) > 0 && !mayBypassLogin
	var kept []swarm.PortConfig
	var reasons []string
	leftOut := map[string][]uint16{}
	isBound, ofDatabase := hostIPs.Restrict(), sets.Of(planner.UnboundDatabasePorts(s))
	for _, p := range api.PortsOf(s) {
		if why := c.whyUnpublished(p, isBound, ofDatabase[p]); why != "" {
			reasons = append(reasons, why)
			leftOut[why] = append(leftOut[why], uint16(p.TargetPort))
			continue
		}
		p.PublishedPort = 0
		kept = append(kept, p)
	}
	for _, why := range sets.Unique(reasons) {
		for _, ports := range api.JoinPorts(leftOut[why]) {
			c.note("service %s does not publish port %s: %s", s.Name, ports, why)
		}
	}
	kept = sets.Unique(kept)
	removePorts(s)
	if len(kept) == 0 {
		delete(s.Labels, api.ProxyProtocolLabel)
		return
	}
	c.note(chosenPorts, c.stack.Name)
	s.EndpointSpec.Ports = kept
	if isOnPurpose {
		s.Labels[api.HostIPLabel] = netip.IPv4Unspecified().String()
	}
}

// whyUnpublished returns why a preview never publishes a port, or "".
func (c *previewConverter) whyUnpublished(p swarm.PortConfig, isBound, isOfDatabase bool) string {
	switch {
	case p.PublishMode == swarm.PortConfigPublishModeHost:
		return "the port is in host mode"
	case isBound:
		return "the service binds a port to a specific IP address"
	case c.stack.Semantics == compose.ComposeSemantics && isOfDatabase:
		return "the port of a database must name the IP address 0.0.0.0"
	}
	return ""
}

func removePorts(s *swarm.ServiceSpec) {
	if s.EndpointSpec != nil {
		s.EndpointSpec.Ports = nil
	}
	delete(s.Labels, api.HostIPLabel)
}

const chosenPorts = "the cluster chooses the preview's published ports: see 'shoal stack services %s'"

// restrict removes the published ports and external networks that the preview environment is not allowed to have.
func (c *previewConverter) restrict(preview api.StackPreview) {
	switch {
	case !preview.MayPublish():
		c.dropPorts("no ports are published: " + preview.HowToAllowPorts())
	case len(preview.Limits.Ports) > 0:
		c.dropPorts("no ports are published, because the ports in the quota are reserved for the original stack")
	case preview.IsPrivate() && !preview.HasData: // The isolation may withhold the routes, so the leader decides.
		c.dropBypasses(preview)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.external))) {
		if preview.MayJoin(name) {
			c.note("the preview can reach everything on the external network %s, just like the original stack", name)
			continue
		}
		c.note("no service is attached to the external network %s: %s", name, preview.HowToAllowNetwork(name))
		c.dropNetwork(name)
	}
}

// dropBypasses removes the published ports that would let clients reach a route's tasks without the preview's login.
func (c *previewConverter) dropBypasses(preview api.StackPreview) {
	hasPorts := false
	for i := range c.stack.Services {
		s := &c.stack.Services[i].Spec
		bypasses := route.RoutedPorts(s, s.Labels)
		for _, p := range bypasses {
			c.note("service %s does not publish port %d, which would bypass the login: %s", s.Name, p.TargetPort, preview.HowToAllowPublic())
		}
		if len(bypasses) > 0 {
			s.EndpointSpec.Ports = sets.Without(s.EndpointSpec.Ports, bypasses)
		}
		if len(api.PortsOf(s)) > 0 {
			hasPorts = true
		} else if len(bypasses) > 0 {
			removePorts(s)
			delete(s.Labels, api.ProxyProtocolLabel)
		}
	}
	if !hasPorts {
		c.notes = sets.Without(c.notes, []string{"preview: " + fmt.Sprintf(chosenPorts, c.stack.Name)})
	}
}

// dropPorts removes all published ports from the preview environment, and replaces the note about them.
func (c *previewConverter) dropPorts(note string) {
	i := slices.Index(c.notes, "preview: "+fmt.Sprintf(chosenPorts, c.stack.Name))
	if i < 0 {
		return
	}
	c.notes[i] = "preview: " + note
	for i := range c.stack.Services {
		s := &c.stack.Services[i].Spec
		removePorts(s)
		delete(s.Labels, api.ProxyProtocolLabel)
	}
}

// dropNetwork detaches the services from an external network. They still reach each other on its twin, which is internal. A
// service that then has no route to the internet gets a network for that.
func (c *previewConverter) dropNetwork(external string) {
	c.stack.External = slices.DeleteFunc(c.stack.External, func(name string) bool { return name == external })
	isExternal := func(a swarm.NetworkAttachmentConfig) bool { return a.Target == external }
	isOutbound := func(a swarm.NetworkAttachmentConfig) bool {
		return !slices.ContainsFunc(c.stack.Networks, func(n compose.Network) bool { return n.Name == a.Target && n.Options.Internal })
	}
	for i := range c.stack.Services {
		task := &c.stack.Services[i].Spec.TaskTemplate
		if !slices.ContainsFunc(task.Networks, isExternal) {
			continue
		}
		task.Networks = slices.DeleteFunc(task.Networks, isExternal)
		if !slices.ContainsFunc(task.Networks, isOutbound) {
			task.Networks = append(task.Networks, swarm.NetworkAttachmentConfig{Target: c.addNetwork(external+"-outbound", false)})
		}
	}
}

// plannedPreview returns the record that a deployment of the preview environment would get, for a dry run. The leader checks
// a dry run against the record that it has, so --allow counts only for a new preview.
func (d *deployment) plannedPreview(ctx context.Context) api.StackPreview {
	preview := api.StackPreview{Stack: d.stack.Name, Of: d.asPreview.of, Password: secret.New(secret.Placeholder)}
	preview.Allow(d.asPreview.allowed)
	previews, _ := d.cluster.StackPreviews(ctx) // The next request of the plan reports an error that lasts.
	if i := slices.IndexFunc(previews, func(p api.StackPreview) bool { return p.Stack == d.stack.Name }); i >= 0 {
		isNew := func(entry string) bool { return !slices.Contains(previews[i].Allowed, entry) }
		if !previews[i].HasData && slices.ContainsFunc(preview.Allowed, isNew) {
			d.warn("preview: a dry run does not show what --allow adds to an existing preview")
		}
		preview = previews[i]
	}
	preview.HasData = preview.HasData || d.asPreview.withData
	return preview
}

// allowPreview records what the next deployments of a preview environment without data may have.
func (d *deployment) allowPreview(ctx context.Context, preview api.StackPreview, allowed []api.Allowance) error {
	if !slices.Contains(allowed, api.AllowPorts) && !slices.Contains(allowed, api.AllowOutbound) {
		return fmt.Errorf("preview %s has no copy of real data, so only its ports and its external networks (outbound) are restricted, "+
			"and it has a login (public)", preview.Stack)
	}
	if err := d.recordAllowances(ctx, preview, allowed); err != nil {
		return err
	}
	d.warn(fmt.Sprintf("preview %s gets this with its next deployment: deploy it again, or push to its branch", preview.Stack))
	return nil
}

// withoutPublic returns the allowances that concern the isolation of a stack.
func withoutPublic(allowed []api.Allowance) []api.Allowance {
	return sets.Without(allowed, []api.Allowance{api.AllowPublic})
}

func (d *deployment) recordAllowances(ctx context.Context, preview api.StackPreview, allowed []api.Allowance) error {
	name := strings.TrimPrefix(preview.Stack, api.PreviewStack(preview.Of, ""))
	made, err := d.cluster.BeginStackPreview(ctx, api.StackPreviewRequest{Of: preview.Of, Name: name, Allow: allowed})
	switch {
	case err != nil:
		return err
	case made.Ending:
		return fmt.Errorf("preview %s is being removed", preview.Stack)
	}
	return nil
}

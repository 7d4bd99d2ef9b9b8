package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// Allow gives the services of an isolated copy of a stack some of what the isolation has withheld. It does not wait for
// the services, and returns the hostnames of the new routes. A preview environment without data gets its published ports
// or external networks with its next deployment.
func (d Deployer) Allow(ctx context.Context, stack string, allowed []api.Allowance) (hosts []string, err error) {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, Options{})
	if err != nil {
		return nil, err
	}
	services, err := run.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(stack)})
	if err != nil {
		return nil, err
	}
	previews, err := run.cluster.StackPreviews(ctx)
	if err != nil {
		return nil, err
	}
	preview := slices.IndexFunc(previews, func(p api.StackPreview) bool { return p.Stack == stack })
	if slices.Contains(allowed, api.AllowPublic) {
		if preview < 0 {
			return nil, fmt.Errorf("stack %s is no preview: only the label %s gives its routes a login", stack, api.LoginLabel)
		}
		if err := run.recordAllowances(ctx, previews[preview], []api.Allowance{api.AllowPublic}); err != nil {
			return nil, err
		}
		d.emit(events.Notice("Preview " + stack + " is public"))
		if allowed = withoutPublic(allowed); len(allowed) == 0 {
			return nil, nil
		}
	}
	if preview >= 0 && !previews[preview].HasData {
		return nil, run.allowPreview(ctx, previews[preview], allowed)
	}
	services = slices.DeleteFunc(services, func(s swarm.Service) bool { return s.Spec.Labels[api.IsolationLabel] == "" })
	if len(services) == 0 {
		return nil, fmt.Errorf("stack %s has no isolated services: only a preview, or a copy from a backup, has restrictions", stack)
	}
	networks, err := run.docker.NetworkList(ctx, network.ListOptions{Filters: observe.StackFilter(stack)})
	if err != nil {
		return nil, err
	}
	tasks, err := run.docker.TaskList(ctx, swarm.TaskListOptions{Filters: observe.StackFilter(stack)})
	if err != nil {
		return nil, err
	}
	a := newAllower(run.stack, services, networks)
	a.isPreview = preview >= 0
	for _, s := range services {
		if observe.HasEnded(s, tasks) {
			continue // An update would run a migration again.
		}
		d.emit(events.Writing(planner.VerbUpdate, api.StackObject{Kind: api.KindService, Name: s.Spec.Name, ID: s.ID}))
		err := run.editService(ctx, s.ID, func(spec swarm.ServiceSpec) swarm.ServiceSpec { return a.allow(spec, allowed) })
		if err != nil {
			return nil, fmt.Errorf("failed to update service %s: %w", s.Spec.Name, err)
		}
		if slices.ContainsFunc(a.hosts, api.IsAutoEntry) { // The managers have chosen the domain during the update.
			if now, err := run.cluster.ServiceWithReason(ctx, s.ID); err == nil {
				a.hosts = withAutoDomain(a.hosts, now.Spec.Labels[api.AutoDomainLabel])
			}
		}
	}
	d.warn(a.converter.notes...)
	return slices.Compact(slices.Sorted(slices.Values(a.hosts))), nil
}

// allower changes the specs of an isolated copy. A preview's routes and ports are its own already. Those of another copy
// are the original's, so they are moved as for a preview with the copy's name.
type allower struct {
	converter *previewConverter
	networks  []network.Summary
	isPreview bool
	hosts     []string
}

func newAllower(stack *compose.Stack, services []swarm.Service, networks []network.Summary) *allower {
	for _, s := range services {
		isolation.Undo(&s.Spec)
		stack.Services = append(stack.Services, compose.Service{Spec: s.Spec})
	}
	prefix := strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(stack.Name))
	c := &previewConverter{stackPreview: &stackPreview{of: "copy", name: prefix}, stack: stack, traefik: traefikNames(stack)}
	return &allower{converter: c, networks: networks}
}

func (a *allower) isOwnNetwork(target string) bool {
	return slices.ContainsFunc(a.networks, func(n network.Summary) bool { return n.ID == target || n.Name == target })
}

func (a *allower) allow(spec swarm.ServiceSpec, allowed []api.Allowance) swarm.ServiceSpec {
	before, _ := isolation.Allowed(spec.Labels)
	isNew := func(what api.Allowance) bool { return slices.Contains(allowed, what) && !slices.Contains(before, what) }
	isolation.Undo(&spec)
	if isNew(api.AllowRoutes) && !a.isPreview {
		a.converter.routes(&spec)
	}
	if isNew(api.AllowPorts) && !a.isPreview {
		a.converter.ports(&spec)
	}
	for i, attachment := range spec.TaskTemplate.Networks {
		if !a.isOwnNetwork(attachment.Target) {
			spec.TaskTemplate.Networks[i].Aliases = nil // The original has the same aliases there.
		}
	}
	if isNew(api.AllowRoutes) {
		a.hosts = append(a.hosts, routeHosts(spec.Labels[api.HTTPLabel])...)
	}
	// The only error is about the host network, which an isolated service does not have.
	_, _ = isolation.Isolate(&spec, slices.Concat(before, allowed), a.isOwnNetwork)
	return spec
}

// routeHosts returns the addresses in the value of api.HTTPLabel.
func routeHosts(label string) (hosts []string) {
	for address := range strings.SplitSeq(label, ",") {
		if address = strings.TrimSpace(address); address != "" && address != api.HTTPTraefik {
			hosts = append(hosts, address)
		}
	}
	return hosts
}

// withAutoDomain replaces api.AutoHost in the addresses with a domain, unless the domain is empty.
func withAutoDomain(addresses []string, domain string) []string {
	addresses = slices.Clone(addresses)
	for i, address := range addresses {
		if domain != "" && api.IsAutoEntry(address) {
			addresses[i] = domain + strings.TrimPrefix(address, api.AutoHost)
		}
	}
	return addresses
}

func (d *deployment) editService(ctx context.Context, id string, edit func(swarm.ServiceSpec) swarm.ServiceSpec) error {
	return observe.Retry(func() error {
		now, err := d.cluster.ServiceWithReason(ctx, id)
		if err != nil {
			return err
		}
		_, err = d.docker.ServiceUpdate(ctx, id, now.Version, edit(now.Spec), swarm.ServiceUpdateOptions{})
		return err
	})
}

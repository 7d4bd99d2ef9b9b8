package planner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// This file names what a working copy changes although its Compose files may be the same: variables and domains. A
// request that fails here costs only the warning, and does not stop the deployment.

// warnOfChangedVariables names the variables to which the env files give new values. The client does not get the earlier
// values.
func (p *planner) warnOfChangedVariables(ctx context.Context) {
	if p.stack.Sources == nil {
		return
	}
	p.warnOfSecretVariables()
	sources := *p.stack.Sources
	if len(sources.EnvFiles)+len(sources.Uses) == 0 {
		return
	}
	sources.Texts, sources.Artifacts, sources.Warnings = nil, nil, nil
	changes, _ := p.cluster.DryRunSources(ctx, p.stack.Name, sources)
	for _, c := range changes {
		text := fmt.Sprintf("the file %s changes %s", c.Path, strings.Join(c.Variables, ", "))
		if c.IsNew {
			text += "; checkouts without this file will keep its values: to drop them, deploy with an empty " + c.Path
		}
		p.warnAboutStack(text)
	}
}

// warnOfSecretVariables names the local variables that give secrets new content. The sources do not have their values.
func (p *planner) warnOfSecretVariables() {
	for _, secret := range p.created.Secrets {
		if name := p.SecretVariables[secret.Name]; name != "" && string(secret.Data) == newVersionMark {
			p.warnAboutStack(fmt.Sprintf("the local value of %s changes secret %s", name, secret.Name))
		}
	}
}

// warnAboutStack adds a warning to both a deployment and its dry run.
func (p *planner) warnAboutStack(text string) {
	p.result.Warnings = append(p.result.Warnings, text)
	p.result.Notes = append(p.result.Notes, text)
}

// warnOfLostDomains names the domains that no service has after the deployment.
func (p *planner) warnOfLostDomains(ctx context.Context) {
	changesRoutes := func(op Operation) bool {
		had := routedService(p.result.lastSpec(op.Name, p.had[op.Name])).Labels
		return op.Kind == api.KindService && len(had) > 0 && (op.Service == nil || !maps.Equal(had, routedService(op.Service.Spec).Labels))
	}
	if !slices.ContainsFunc(p.result.Operations, changesRoutes) {
		return
	}
	// Labels can refer to those of other stacks, and another stack can serve the same domain.
	services, _ := observe.ServicesOf(ctx, p.cluster, filters.NewArgs())
	routed := map[string]route.Service{}
	for name, spec := range p.result.returning {
		routed[name] = routedService(spec)
	}
	for _, s := range services {
		routed[s.Spec.Name] = routedService(s.Spec)
	}
	before := domainsOf(routed)
	for _, op := range p.result.Operations {
		if op.Service != nil {
			routed[op.Name] = routedService(op.Service.Spec)
		} else if op.Kind == api.KindService && op.Verb == VerbRemove {
			delete(routed, op.Name)
		}
	}
	after := domainsOf(routed)
	for _, domain := range slices.Sorted(maps.Keys(before)) {
		if _, stays := after[domain]; !stays {
			p.warnAbout(before[domain], "the domain "+domain+" loses its route")
		}
	}
}

// domainsOf returns the domains that routes name, each with a service that has such a route.
func domainsOf(services map[string]route.Service) map[string]string {
	table, _ := route.Compile(slices.Collect(maps.Values(services)))
	domains := map[string]string{}
	for _, r := range table.Routes() {
		for _, url := range r.Addresses() {
			_, domain, _ := strings.Cut(url, "://")
			domains[domain] = r.By()
		}
	}
	return domains
}

// warnOfFiles adds a warning that applies until the project is deployed differently.
func (p *planner) warnOfFiles(text string) {
	p.result.FileWarnings = append(p.result.FileWarnings, text)
}

package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

// This file names what a working copy changes although its Compose files may be the same: variables and domains.

// warnOfChangedVariables names the variables to which the env files give new values. The client does not get the earlier
// values.
func (p *planner) warnOfChangedVariables() {
	if p.stack.Sources == nil {
		return
	}
	p.warnOfSecretVariables()
	for _, c := range p.state.EnvChanges {
		text := fmt.Sprintf("the file %s changes %s", c.Path, strings.Join(c.Variables, ", "))
		if c.IsNew {
			text += "; checkouts without this file will keep its values: to drop them, deploy with an empty " + c.Path
		}
		p.warnAboutStack(text)
	}
}

// askAboutLostValues adds the questions about variables that have lost their values, if the plan changes anything.
func (p *planner) askAboutLostValues() {
	if slices.ContainsFunc(p.result.Changes, func(c api.PlannedChange) bool { return c.Action != Unchanged }) {
		p.result.addQuestions(p.state.LostValues...)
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
func (p *planner) warnOfLostDomains() {
	changesRoutes := func(op Operation) bool {
		had := routedService(p.result.lastSpec(op.Name, p.had[op.Name])).Labels
		return op.Kind == api.KindService && len(had) > 0 && (op.Service == nil || !maps.Equal(had, routedService(op.Service.Spec).Labels))
	}
	if !slices.ContainsFunc(p.result.Operations, changesRoutes) {
		return
	}
	routed := p.routedServices() // Another stack can serve the same domain.
	for name, spec := range p.result.returning {
		if _, exists := routed[name]; !exists {
			routed[name] = routedService(spec)
		}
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

package control

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service"
)

// This file keeps callers who are limited to stacks from names that mean something
// to others.

// sharedName is a name by which clients of other stacks find a service on a network.
type sharedName struct {
	network *api.Network
	what    string // one of the constants below
	name    string
}

const (
	ownName   = "name"
	aliasName = "alias"
	hostName  = "hostname"
)

// key is equal for names that are the same to DNS. A hostname does not mean to others what the same
// alias means.
func (n sharedName) key() string { return n.network.ID + "/" + n.what + "/" + strings.ToLower(n.name) }

// authorizeSharedNames refuses a service that would answer to names of others. What it answered to
// before stays: it was allowed, or clients rely on it.
func (c *Control) authorizeSharedNames(v *store.View, old, s *api.Service) error {
	if c.rights.Everywhere(access.Update, access.Services) {
		return nil
	}
	had := map[string]bool{}
	if old != nil {
		for _, n := range c.sharedNames(v, &old.Spec) {
			had[n.key()] = true
		}
	}
	names := slices.DeleteFunc(c.sharedNames(v, &s.Spec), func(n sharedName) bool { return had[n.key()] })
	if old == nil || slices.ContainsFunc(names, func(n sharedName) bool { return n.what == ownName }) {
		if err := c.authorizeAllowFrom(v, old, s); err != nil {
			return err
		}
	}
	stack := service.StackOf(v, s.Spec.Labels)
	// Most services need neither of these, which look at all objects.
	stacks := sync.OnceValue(func() map[string]string { return c.knownStacks(v) })
	services := sync.OnceValue(func() map[string]string { return c.othersServices(v) })
	for _, n := range names {
		short := n.what == aliasName && strings.EqualFold(stack+"_"+n.name, s.Spec.Name)
		why := ""
		switch other := stackIn(n.name, stack, stacks); {
		case other != "":
			why = fmt.Sprintf("names that begin with %s_ are for stack %[1]s", other)
		case n.what == ownName || short: // the DNS server keeps them apart from those of others
		case n.what == aliasName && strings.Contains(n.name, "."):
			why = "with a dot, it could replace a host outside the swarm for other stacks"
		case services()[strings.ToLower(n.name)] != "":
			why = fmt.Sprintf("service %s belongs to others", services()[strings.ToLower(n.name)])
		}
		if why == "" {
			continue
		}
		if short {
			n.name += " (its name in the stack file)"
		}
		if err := c.MayNot("have service %s on network %s with the %s %s: %s. Choose another name, or let an administrator set this one",
			s.Spec.Name, n.network.Spec.Name, n.what, n.name, why); err != nil {
			return err
		}
	}
	return nil
}

// authorizeNewName refuses a new object whose name another stack needs: its deployment would fail, or
// take the object over.
func (c *Control) authorizeNewName(v *store.View, s subject) error {
	if s.stack == "" || c.rights.Everywhere(access.Create, s.kind) {
		return nil
	}
	if err := c.authorizeNewStack(s); err != nil {
		return err
	}
	other := stackIn(s.name, s.stack, sync.OnceValue(func() map[string]string { return c.knownStacks(v) }))
	if other == "" {
		return nil
	}
	return c.MayNot("create %s %s: names that begin with %s_ are for stack %[3]s. Choose another name, such as %s_%[2]s", s.kind, s.name, other, s.stack)
}

// authorizeNewStack refuses the first object of a stack whose name is for a preview of another stack. A token for
// shop-* could otherwise keep shop from getting the preview shop--pr-42, or leave something behind for it.
func (c *Control) authorizeNewStack(s subject) error {
	stack := api.AsPreview(s.stack)
	if !stack.IsPreview() || c.rights.MayIn(access.Create, s.kind, stack) {
		return nil
	}
	known := c.knownStacks(c.View())
	if _, exists := known[strings.ToLower(s.stack)]; exists || known[strings.ToLower(stack.PreviewOf)] == "" {
		return nil
	}
	return c.MayNot("create stack %s: names that begin with %s%s are for previews of stack %[2]s. Choose another name",
		s.stack, stack.PreviewOf, api.PreviewSeparator)
}

// sharedNames returns the names of a service on networks that are not of the caller's own stacks.
func (c *Control) sharedNames(v *store.View, spec *swarm.ServiceSpec) (out []sharedName) {
	host := hostnameOf(spec)
	first, _, _ := strings.Cut(host, ".") // engines may get and answer only this
	for _, a := range spec.TaskTemplate.Networks {
		n, err := FindNetwork(v, a.Target)
		if err != nil {
			continue // of the engine, or only planned
		}
		if stack := n.Spec.Labels[api.StackLabel]; stack != "" && c.rights.May(access.Update, access.Networks, stack) && c.rights.May(access.Update, access.Services, stack) {
			continue
		}
		out = append(out, sharedName{n, ownName, spec.Name})
		for _, alias := range a.Aliases {
			out = append(out, sharedName{n, aliasName, alias})
		}
		for _, name := range slices.Compact([]string{host, first}) {
			if name != "" {
				out = append(out, sharedName{n, hostName, name})
			}
		}
	}
	return out
}

// hostnameOf returns the hostname of a service's first container, as far as it is known before there
// is one. Engines answer it for containers on the same node, before they ask the cluster's DNS server.
func hostnameOf(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	name, err := api.PlaceholdersOf(spec, &api.Task{Slot: 1}, nil).Hostname(spec.TaskTemplate.ContainerSpec.Hostname)
	if err != nil {
		return "" // it also keeps the task from starting
	}
	return strings.TrimPrefix(strings.ToLower(name), "tasks.")
}

// stackIn returns whose name one is by its beginning, if that is a stack that the caller may not
// change. Those of stack a_b are not of stack a. The names of its future previews are a stack's, too.
// own is the service's stack.
func stackIn(name, own string, known func() map[string]string) string {
	name, own = strings.ToLower(name), strings.ToLower(own)
	for i := min(len(name), MaxNameLen) - 1; i > 0; i-- { // no service has a longer name
		if name[i] != '_' {
			continue
		}
		if name[:i] == own {
			return ""
		}
		if stack, ok := known()[name[:i]]; ok {
			return stack
		}
		if of := api.AsPreview(name[:i]).PreviewOf; of != "" && known()[of] != "" {
			return name[:i]
		}
	}
	return ""
}

// knownStacks returns the stacks that exist or that roles, tokens and logins name, by their names
// in lower case; "" for those whose services the caller may change.
func (c *Control) knownStacks(v *store.View) map[string]string {
	known := map[string]string{}
	add := func(stacks ...string) {
		for _, stack := range stacks {
			if key := strings.ToLower(stack); stack == "" || api.IsPattern(stack) {
				continue // no stack, or a pattern for several
			} else if c.rights.May(access.Update, access.Services, stack) {
				known[key] = ""
			} else if _, ok := known[key]; !ok {
				known[key] = stack
			}
		}
	}
	for stack := range v.Services.Keys(store.ByStack) {
		add(stack)
	}
	for _, files := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		for f := range files.All() {
			add(f.Spec.Labels[api.StackLabel])
		}
	}
	for n := range v.Networks.All() {
		add(n.Spec.Labels[api.StackLabel])
	}
	for vol := range v.Volumes.All() {
		add(vol.Labels[api.StackLabel])
	}
	for q := range v.Quotas.All() {
		add(q.Stack)
	}
	for t := range v.Tokens.All() {
		add(t.Stacks...)
	}
	for r := range v.Roles.All() {
		for _, rule := range r.Rules {
			add(rule.Stacks...)
		}
	}
	for _, i := range issuersOf(v) {
		for _, m := range i.Mappings() {
			add(m.Stacks...)
		}
	}
	return known
}

// othersServices returns the services that the caller may not change, by their names in lower case.
func (c *Control) othersServices(v *store.View) map[string]string {
	out := map[string]string{}
	for o := range v.Services.All() {
		if !c.rights.May(access.Update, access.Services, service.StackOf(v, o.Spec.Labels)) {
			out[strings.ToLower(o.Spec.Name)] = o.Spec.Name
		}
	}
	return out
}

// authorizeAllowFrom refuses a service whose name is in an api.AllowFromLabel of another stack, if
// it is new or joins a network of others: it would be let in instead of the one that was meant. A
// name that begins with the service's own stack can mean no other.
func (c *Control) authorizeAllowFrom(v *store.View, old, s *api.Service) error {
	if namedAfter(v, s.Spec.Name, service.StackOf(v, s.Spec.Labels)) {
		return nil
	}
	listed := func(label string) bool {
		allowed, _ := api.ParseAllowFrom(label) // was validated
		return slices.ContainsFunc(allowed, func(a api.AllowedClient) bool { return a.Service == s.Spec.Name })
	}
	taken := false
	for o := range v.Services.All() {
		label := o.Spec.Labels[api.AllowFromLabel]
		taken = taken || label != "" && listed(label) && !c.rights.May(access.Update, access.Services, service.StackOf(v, o.Spec.Labels))
	}
	for n := range v.Networks.All() {
		label := n.Spec.Labels[api.AllowFromLabel]
		taken = taken || label != "" && listed(label) && !c.rights.May(access.Update, access.Networks, n.Spec.Labels[api.StackLabel])
	}
	if !taken {
		return nil
	}
	what := "create service " + s.Spec.Name
	if old != nil {
		what = "connect service " + s.Spec.Name + " to another network"
	}
	return c.MayNot("%s: services of others let one of that name connect (label %s). Choose another name, such as %s_%s",
		what, api.AllowFromLabel, service.StackOf(v, s.Spec.Labels), s.Spec.Name)
}
